"""One engine's session with the shared etcd: it announces the engine, and reads what all engines hold."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Final, Generic, TypeVar

import msgspec

from plasmatui.base.tls import verified
from plasmatui.cluster.etcd.client import EtcdClient, EtcdError
from plasmatui.cluster.etcd.encoding import below, decoded, encoded
from plasmatui.coordination.coordinator import CoordinationError, Holder
from plasmatui.coordination.facts import Listener, SharedFacts
from plasmatui.inventory.inventory import SharedStore
from plasmatui.model.answers import EngineInfo

T = TypeVar("T")

PREFIX: Final = "plasmatui/1/"
LEASE: Final = 15
"""Seconds after which an engine counts as dead if it does not renew its lease."""
MARGIN: Final = 3.0
"""Seconds that this engine's lease must still be valid before a disruptive step."""
LIMIT: Final = 2.5
"""Seconds for one member to answer."""
TRIES: Final = 8
"""Attempts to write while other engines keep writing first."""
REVISIONS: Final = 2**37
"""More revisions than an etcd ever has. Multiplied by the minutes since 1970, it still fits into a shell's integers."""


def open_store(shared: SharedStore) -> EtcdClient:
    """Return the client for `policy.shared`. May block: call it in a thread.

    Raises:
        OSError: a file cannot be read or used.
        SecretError: the password is not available.
    """
    tls = None
    if shared.ca or shared.certificate:
        tls = verified(shared.ca or None)
        if shared.certificate:
            tls.load_cert_chain(shared.certificate, shared.key)
    login = (shared.username, shared.password.reveal()) if shared.username else None
    return EtcdClient(shared.etcd, tls=tls, login=login)


@dataclass(frozen=True)
class Entry(Generic[T]):
    """A value in the store, the revision that last wrote it, and the one that created its key."""

    value: T
    revision: int
    created: int


@dataclass
class View:
    """The store's content at one revision."""

    revision: int = 0
    engines: dict[str, EngineInfo] = field(default_factory=dict)
    nodes: dict[str, Entry[Holder]] = field(default_factory=dict)
    claims: dict[str, Entry[Holder]] = field(default_factory=dict)


class EtcdSession:
    """Keeps one engine announced in the store, and the others' state as last read.

    Attributes:
        problem: why the store cannot be used, "" if it can.
        view: what the engines hold, as last read.
        base: added to a revision to get the token that nodes compare. A new etcd counts revisions from 1 again, but
            nodes remember the tokens of the old one.
    """

    def __init__(
        self,
        client: EtcdClient,
        cluster: str,
        id_: str,
        info: Callable[[], EngineInfo],
        listener: Listener,
        lease: int,
    ) -> None:
        self.id = id_
        self.prefix = f"{PREFIX}{cluster}/"
        self.info = info
        self.problem = "the shared store was not asked yet"
        self.view = View()
        self.base = 0
        self.lease = ""
        self.seconds = lease
        self.facts = SharedFacts(self.call, self.prefix, id_, socket.gethostname(), listener)
        self._client = client
        self._shown = b""
        self._alive_until = 0.0
        self._down = ""
        self._watcher: asyncio.Task[None] | None = None
        self._reading = asyncio.Lock()

    @cached_property
    def host(self) -> str:
        return self.info().host

    def watch(self) -> None:
        """Make the current task the one that keeps asking while the store does not answer."""
        self._watcher = asyncio.current_task()

    @property
    def alive(self) -> dict[str, str]:
        """Return the comparison that other engines see this one as running."""
        own = encoded(f"{self.prefix}engines/{self.id}")
        return {"key": own, "target": "LEASE", "result": "EQUAL", "lease": self.lease or "-1"}  # 0: no such key

    async def read_alive(self, *names: str) -> list[dict[str, Any] | None]:
        """Read keys while other engines see this one as running, and for some seconds more: none of them takes its
        nodes. Return None for a missing key. Raises `CoordinationError`."""
        ranges = [{"requestRange": {"key": encoded(self.prefix + name)}} for name in names]
        for _ in range(TRIES):
            if self._ends_soon():
                async with self._reading:
                    await self._keep_alive()
            answer = await self.call("kv/txn", {"compare": [self.alive], "success": ranges})
            if not answer.get("succeeded"):
                self.doubt_lease()
            elif not self._ends_soon():  # otherwise this host stood still before it got the answer
                found = [part["response_range"].get("kvs", []) for part in answer["responses"]]
                return [kvs[0] if kvs else None for kvs in found]
        raise CoordinationError("the shared store answers too late")

    def _ends_soon(self) -> bool:
        """Return whether other engines could count this one as dead during its next step."""
        return self._alive_until - _clock() < MARGIN * self.seconds / LEASE

    def doubt_lease(self) -> None:
        """Renew the lease and announce this engine again at the next read: either may have been lost."""
        self._alive_until = 0.0
        self._shown = b""

    async def close(self) -> None:
        """Announce that this engine has ended. What it holds is kept for the next one."""
        if self.lease and not self.problem:
            with contextlib.suppress(EtcdError):  # the lease expires anyway
                await self._client.call("lease/revoke", {"ID": self.lease}, limit=LIMIT)
        await self._client.close()

    async def refresh(self) -> None:
        """Read what the others do now. Raises `CoordinationError`."""
        self._stop_if_down()
        async with self._reading:
            if _clock() > self._alive_until - self.seconds * 2 / 3 or msgspec.json.encode(self.info()) != self._shown:
                await self._keep_alive()
            before, self.view = self.view.revision, await self._read()
            if self.view.revision < before:
                self.base = 0  # another store, or an older copy
            if not self.base:
                self.base = await self._read_base()

    async def _read_base(self) -> int:
        """Read the base of this etcd's tokens: the minute in which it was first used, multiplied so that it exceeds
        any revision."""
        key = encoded(f"{self.prefix}numbers/begun")
        new = {"key": key, "target": "CREATE", "result": "EQUAL", "create_revision": "0"}
        put = {"requestPut": {"key": key, "value": encoded(str(int(time.time() / 60)))}}
        await self.call("kv/txn", {"compare": [new], "success": [put]})
        kvs = (await self.call("kv/range", {"key": key})).get("kvs", [])
        begun = decoded(kvs[0]["value"]) if kvs else b""
        return int(begun) * REVISIONS if bytes.isdigit(begun) else 0

    async def _keep_alive(self) -> None:
        asked = _clock()
        if self.lease:
            kept = await self.call("lease/keepalive", {"ID": self.lease})
            if int(kept.get("TTL", 0)) <= 0:  # an expired lease has no TTL
                self.lease = ""
        if not self.lease:
            self.lease = str((await self.call("lease/grant", {"TTL": str(self.seconds)}))["ID"])
            self._shown = b""
        value = msgspec.json.encode(self.info())
        if value != self._shown:
            key = encoded(f"{self.prefix}engines/{self.id}")
            await self.call("kv/put", {"key": key, "value": encoded(value), "lease": self.lease})
            self._shown = value
        self._alive_until = asked + self.seconds

    async def _read(self) -> View:
        parts = ("engines/", "nodes/", "claims/")
        ranges = [{"requestRange": below(self.prefix + part)} for part in parts]
        answer = await self.call("kv/txn", {"success": [*ranges, self.facts.asked()]})
        *answers, facts = [part.get("response_range", {}).get("kvs", []) for part in answer["responses"]]
        await self.facts.take(facts, int(answer["header"]["revision"]))
        engines, nodes, claims = (
            {decoded(kv["key"]).decode().removeprefix(self.prefix + part): kv for kv in kvs}
            for part, kvs in zip(parts, answers, strict=True)
        )
        return View(
            int(answer["header"]["revision"]),
            {id_: value_of(kv, EngineInfo) for id_, kv in engines.items()},
            {node: _entry(kv) for node, kv in nodes.items()},
            {node: _entry(kv) for node, kv in claims.items()},
        )

    async def call(self, path: str, body: Mapping[str, Any]) -> dict[str, Any]:
        """Send one request. Every request can be repeated: it compares what it changes, or writes the same value
        again.

        While the store does not answer, only the task of `watch` keeps asking: each silent member costs seconds.
        """
        self._stop_if_down()
        try:
            answer = await self._client.call(path, body, repeat=True, limit=LIMIT)
        except EtcdError as error:
            self.problem = str(error)
            self._down = f"the shared store cannot be used ({error}), so it is unknown what other engines do"
            raise CoordinationError(self._down) from None
        self.problem = self._down = ""
        return answer

    def _stop_if_down(self) -> None:
        if self._down and self._watcher is not None and asyncio.current_task() is not self._watcher:
            raise CoordinationError(self._down)


def _clock() -> float:
    """Return a clock that continues while this host is suspended, because leases do too."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def _entry(kv: Mapping[str, Any]) -> Entry[Holder]:
    return Entry(value_of(kv, Holder), int(kv["mod_revision"]), int(kv["create_revision"]))


def value_of(kv: Mapping[str, Any], type_: type[T]) -> T:
    """Decode a value that another engine wrote. Return defaults if it comes from another version and cannot be read."""
    try:
        return msgspec.json.decode(decoded(kv["value"]), type=type_)
    except (msgspec.DecodeError, ValueError, KeyError):
        return type_()
