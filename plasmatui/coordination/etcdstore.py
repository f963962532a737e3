"""Coordinates engines through an etcd.

Keys below `plasmatui/1/CLUSTER/`:

- `engines/ID`: a running engine. The key expires with its lease.
- `nodes/NODE`: the operation that works on a node.
- `claims/NODE`: a voter that an operation takes out of service. The node compares tokens: the key's create_revision
  plus `EtcdSession.base`.
- `numbers/released`: written when a claim is deleted.

Nodes and claims have no lease: a stopped voter stays stopped when its engine dies, and an installation continues. The
next engine on the same host takes them over. If the host is gone, a person releases them. A claim that outlasts
its operation, because the voter was not seen down yet, names the time at which it lapses.

A claim is written only if no claim was written or deleted since the guard checked them, and if this engine's lease is
valid. One transaction compares all of it. Each disruptive step writes its claim again, so that a deletion which etcd
carries out late does not remove it.
"""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final, TypeVar

import msgspec

from plasmatui.cluster.etcd.client import EtcdClient
from plasmatui.cluster.etcd.encoding import below, decoded, encoded
from plasmatui.coordination.coordinator import CoordinationError, Holder
from plasmatui.coordination.etcdsession import LEASE, TRIES, Entry, EtcdSession, value_of
from plasmatui.coordination.facts import Listener
from plasmatui.model.answers import EngineInfo
from plasmatui.model.operation import OperationRecord

PACE: Final = 2.0
"""Seconds between two reads of what the others do."""

R = TypeVar("R")


class EtcdCoordinator:
    """Coordinates engines through an etcd. For the methods, see `coordinator.Coordinator`.

    Args:
        cluster: the cluster's name: several clusters may use one etcd.
        id_: the engine's id, which the next engine on the same host also uses.
        info: this engine, as others see it.
        working: returns the operation that locks each node in this engine.
        voters_away: returns the voters that its operations have out of service.
        listener: receives the facts that other engines share.
        on_change: called when `problem` or the state of other engines has changed.
        out_until: returns `Holder.until` for one of `voters_away`.
    """

    def __init__(
        self,
        client: EtcdClient,
        cluster: str,
        id_: str,
        info: Callable[[], EngineInfo],
        working: Callable[[], Mapping[str, int]],
        voters_away: Callable[[], frozenset[str]],
        on_change: Callable[[], None] = lambda: None,
        listener: Listener | None = None,
        *,
        lease: int = LEASE,
        out_until: Callable[[str], float] = lambda _: 0.0,
    ) -> None:
        self._session = EtcdSession(client, cluster, id_, info, listener or Listener(), lease)
        self.facts = self._session.facts
        self._working = working
        self._voters_away = voters_away
        self._on_change = on_change
        self._out_until = out_until
        self._orders: dict[int, OperationRecord] = {}
        self._unsure: dict[str, bool] = {}
        self._tokens: dict[str, int] = {}
        self._taking: set[str] = set()
        self._news = asyncio.Event()
        self._counting = asyncio.Lock()
        self._released = encoded(f"{self._session.prefix}numbers/released")

    # --- as known now ---------------------------------------------------------------------------------------------

    @property
    def problem(self) -> str:
        return self._session.problem

    @property
    def engines(self) -> tuple[EngineInfo, ...]:
        return tuple(info for id_, info in sorted(self._session.view.engines.items()) if id_ != self._session.id)

    def held(self, node: str) -> str:
        entry = self._session.view.nodes.get(node)
        return (
            self._reserved_by(node, entry.value) if entry is not None and entry.value.engine != self._session.id else ""
        )

    def away(self) -> Mapping[str, Holder]:
        claims = self._session.view.claims
        others = ((node, entry.value) for node, entry in claims.items() if entry.value.engine != self._session.id)
        return {node: holder for node, holder in others if not holder.lapsed}

    def token(self, node: str) -> int:
        revision = self._tokens.get(node, 0)
        return self._session.base + revision if revision else 0

    def released(self) -> None:
        self._news.set()

    def _reserved_by(self, node: str, holder: Holder) -> str:
        text = f"{node} is reserved by {holder}"
        if holder.engine in self._session.view.engines:
            return f"{text}. To free it, run `plasmatui ops cancel {holder.operation} {node}` on {holder.host}"
        return (
            f"{text}, whose engine does not answer. If {holder.host} is permanently gone, run `plasmatui unlock "
            f"{node} --break-lock`"
        )

    # --- the engine's life ----------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Renew this engine's lease, read what the others do, and release what is no longer needed. Never returns."""
        self._session.watch()
        while True:
            self._news.clear()
            before = self._known()
            try:
                await self.refresh()
                await self._settle()
                await self.facts.flush()
            except CoordinationError:
                pass  # reported by `problem`
            if before != self._known():
                self._on_change()
            try:
                async with asyncio.timeout(PACE if self._session.seconds >= LEASE else self._session.seconds / 5):
                    await self._news.wait()
            except TimeoutError:
                pass

    def _known(self) -> tuple[object, ...]:
        view = self._session.view
        return self.problem, view.engines, view.nodes, view.claims

    async def refresh(self) -> None:
        await self._session.refresh()

    async def close(self) -> None:
        await self._session.close()

    # --- nodes ----------------------------------------------------------------------------------------------------

    async def hold(self, node: str, record: OperationRecord, *, resumed: bool = False) -> str:
        self._orders[record.number] = record
        try:
            if not self.problem:  # otherwise each node of a large operation would wait for the store
                return await self._hold(node, record, resumed)
        except CoordinationError:
            pass
        self._unsure[node] = resumed
        return self.held(node)

    async def _hold(self, node: str, record: OperationRecord, resumed: bool) -> str:
        """Reserve a node. Return "", or why it cannot be reserved. Raises `CoordinationError`.

        Args:
            resumed: the node must still be reserved for this operation.
        """
        key = encoded(f"{self._session.prefix}nodes/{node}")
        put = {"requestPut": {"key": key, "value": encoded(msgspec.json.encode(self._holder(record.number)))}}
        look = {"requestRange": {"key": key}}
        revision = -1 if resumed else 0  # -1: look first; 0: the key must not exist
        self._taking.add(node)
        try:
            for _ in range(TRIES):
                same = {"key": key, "target": "MOD", "result": "EQUAL", "mod_revision": str(revision)}
                done = await self._session.call("kv/txn", {"compare": [same], "success": [put], "failure": [look]})
                if done.get("succeeded"):
                    self._unsure.pop(node, None)
                    return ""
                kvs = done["responses"][0]["response_range"].get("kvs", [])
                holder = value_of(kvs[0], Holder) if kvs else None
                if resumed and (
                    holder is None or (holder.engine, holder.operation) != (self._session.id, record.number)
                ):
                    return f"another engine took over {node} while this engine did not run"
                if holder is not None and holder.engine != self._session.id:
                    return self._reserved_by(node, holder)
                revision = int(kvs[0]["mod_revision"]) if kvs else 0
            return f"{node} keeps being reserved and released by other engines"
        finally:
            self._taking.discard(node)

    def _holder(self, number: int) -> Holder:
        record = self._orders.get(number)
        user, command = (record.by, record.cli) if record is not None else ("?", "?")
        return Holder(self._session.id, self._session.host, user, number, command, time.time())

    async def confirm(self, node: str, number: int, *, destroys: bool) -> str:
        try:
            record = self._orders.get(number)
            resumed = self._unsure.get(node)
            if resumed is not None and record is not None and (refused := await self._hold(node, record, resumed)):
                return refused
            held, claimed = await self._session.read_alive(f"nodes/{node}", f"claims/{node}")
        except CoordinationError as error:
            if node in self._voters_away():
                return str(error)
            return f"{error}. No data is deleted until the shared store can be used" if destroys else ""
        mine = held is not None and value_of(held, Holder).engine == self._session.id
        if mine and (node not in self._voters_away() or self._is_own_claim(node, claimed)):
            return ""
        return f"another engine took over {node} while this engine did not answer"

    def _is_own_claim(self, node: str, claimed: Mapping[str, Any] | None) -> bool:
        """Return whether the store still has the claim that the guard allowed."""
        if claimed is None or value_of(claimed, Holder).engine != self._session.id:
            return False
        created = int(claimed["create_revision"])
        return self._tokens.setdefault(node, created) == created

    # --- voters ---------------------------------------------------------------------------------------------------

    async def claim(self, node: str, number: int, judge: Callable[[], Awaitable[R | None]]) -> R | None:
        self._taking.add(node)
        try:
            for _ in range(TRIES):
                await self.refresh()
                view = self._session.view  # `refresh` may replace it meanwhile
                mine = view.claims.get(node)
                if mine is not None and mine.value.engine != self._session.id:
                    if mine.value.lapsed and await self._delete({f"claims/{node}": mine}):
                        continue
                    raise CoordinationError(self._reserved_by(node, mine.value))
                if (refusal := await judge()) is not None:
                    return refusal
                if await self._write_claim(node, number, view.revision):
                    return None
                await asyncio.sleep(secrets.randbelow(100) / 1000)
        finally:
            self._taking.discard(node)
        raise CoordinationError("other engines keep taking voters out of service; try again")

    async def _write_claim(self, node: str, number: int, revision: int) -> bool:
        """Claim a voter if no claim was written or deleted since `revision`. Return whether it is claimed."""
        key = encoded(f"{self._session.prefix}claims/{node}")
        places = below(f"{self._session.prefix}claims/"), {"key": self._released}
        unchanged = [
            {**place, "target": "MOD", "result": "LESS", "mod_revision": str(revision + 1)} for place in places
        ]
        write = {"requestPut": {"key": key, "value": encoded(msgspec.json.encode(self._holder(number)))}}
        look = {"requestRange": {"key": key}}
        compare = [*unchanged, self._session.alive]
        done = await self._session.call("kv/txn", {"compare": compare, "success": [write, look]})
        if not done.get("succeeded"):
            self._session.doubt_lease()
            return False
        self._tokens[node] = int(done["responses"][1]["response_range"]["kvs"][0]["create_revision"])
        return True

    async def give_up(self, node: str, refuse_older: Callable[[int], Awaitable[None]]) -> str:
        taken = ""
        for _ in range(TRIES):
            await self.refresh()
            view = self._session.view
            found = {
                f"{part}/{node}": entry
                for part, entries in (("claims", view.claims), ("nodes", view.nodes))
                if (entry := entries.get(node)) is not None and entry.value.engine != self._session.id
            }
            for entry in found.values():
                if entry.value.engine in view.engines:
                    raise CoordinationError(
                        f"{node} is reserved by {entry.value}, whose engine is running. To free it, run `plasmatui "
                        f"ops cancel {entry.value.operation}` on that host"
                    )
            if not found:
                return taken
            taken = str(next(iter(found.values())).value)
            if f"claims/{node}" in found:
                await refuse_older(self._session.base + view.revision + 1)
            if await self._delete(found):
                return taken
        raise CoordinationError(f"{node} keeps being reserved and released by other engines")

    async def _settle(self) -> None:
        """Release what no operation of this engine needs, and claim voters that are out of service without a claim."""
        working = self._working()
        for node, entry in self._session.view.nodes.items():
            if self._mine(node, entry) and working.get(node) != entry.value.operation:
                await self._delete({f"nodes/{node}": entry})
        for node, entry in self._session.view.claims.items():
            if not self._mine(node, entry):
                continue
            if node in self._voters_away():  # asked each time: operations go on during this pass
                self._tokens.setdefault(node, entry.created)
                if not entry.value.until and (until := self._out_until(node)):
                    await self._limit_claim(node, entry, until)
            else:
                await self._delete({f"claims/{node}": entry})
        for node in self._voters_away() - self._session.view.claims.keys() - self._taking:
            await self._claim_late(node, self._working().get(node, 0))
        working, needed = self._working(), self._voters_away() | self._taking
        self._tokens = {node: token for node, token in self._tokens.items() if node in needed}
        self._unsure = {node: resumed for node, resumed in self._unsure.items() if node in working}
        self._orders = {number: each for number, each in self._orders.items() if number in working.values()}

    def _mine(self, node: str, entry: Entry[Holder]) -> bool:
        return entry.value.engine == self._session.id and node not in self._taking

    async def _limit_claim(self, node: str, entry: Entry[Holder], until: float) -> None:
        key = encoded(f"{self._session.prefix}claims/{node}")
        same = {"key": key, "target": "MOD", "result": "EQUAL", "mod_revision": str(entry.revision)}
        value = encoded(msgspec.json.encode(msgspec.structs.replace(entry.value, until=until)))
        await self._session.call(
            "kv/txn", {"compare": [same], "success": [{"requestPut": {"key": key, "value": value}}]}
        )

    async def _claim_late(self, node: str, number: int) -> None:
        """Claim a voter that is already out of service, because of the previous engine or an overridden guard:
        others must know."""
        key = encoded(f"{self._session.prefix}claims/{node}")
        free = {"key": key, "target": "CREATE", "result": "EQUAL", "create_revision": "0"}
        write = {"requestPut": {"key": key, "value": encoded(msgspec.json.encode(self._holder(number)))}}
        done = await self._session.call("kv/txn", {"compare": [free], "success": [write]})
        if done.get("succeeded"):  # a claim that was lost stays lost for `confirm`, until the guard allows a new one
            self._tokens.setdefault(node, int(done["header"]["revision"]))

    async def _delete(self, entries: Mapping[str, Entry[Holder]]) -> bool:
        """Delete keys if nobody has changed them, and if no other engine that wrote them is running. Return whether
        they were deleted."""
        compare, changes = [], []
        for name, entry in entries.items():
            key = {"key": encoded(self._session.prefix + name)}
            compare.append({**key, "target": "MOD", "result": "EQUAL", "mod_revision": str(entry.revision)})
            changes.append({"requestDeleteRange": key})
            if name.startswith("claims/"):
                changes.append({"requestPut": {"key": self._released, "value": encoded(name)}})
        for engine in {entry.value.engine for entry in entries.values()} - {self._session.id}:
            own = encoded(f"{self._session.prefix}engines/{engine}")
            compare.append({"key": own, "target": "CREATE", "result": "EQUAL", "create_revision": "0"})
        return bool((await self._session.call("kv/txn", {"compare": compare, "success": changes})).get("succeeded"))

    # --- numbers --------------------------------------------------------------------------------------------------

    async def number(self, last: int) -> int:
        key = encoded(f"{self._session.prefix}numbers/operation")
        look = {"requestRange": {"key": key}}
        async with self._counting:  # parallel calls would use up each other's attempts
            try:
                answer = await self._session.call("kv/txn", {"success": [look]})
                for _ in range(TRIES):
                    kvs = answer["responses"][0]["response_range"].get("kvs", [])
                    found = decoded(kvs[0]["value"]) if kvs else b"0"
                    number = max(int(found) if bytes.isdigit(found) else 0, last) + 1
                    same = {"key": key, "target": "MOD", "result": "EQUAL"}
                    same["mod_revision"] = kvs[0]["mod_revision"] if kvs else "0"
                    put = {"requestPut": {"key": key, "value": encoded(str(number))}}
                    answer = await self._session.call(
                        "kv/txn", {"compare": [same], "success": [put], "failure": [look]}
                    )
                    if answer.get("succeeded"):
                        return number
            except CoordinationError:
                pass
        return 0
