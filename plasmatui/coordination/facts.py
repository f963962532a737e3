"""Facts that engines share through an etcd: users' locks and notes, node states, and the audit log.

Keys below `plasmatui/1/CLUSTER/`:

- `facts/KIND/NODE`: a fact, with the engine that wrote it.
- `facts/audit/ID`: number of an engine's last audit line.
- `audit/ID/NUMBER`: its audit lines. They expire after `KEPT` seconds or more: every engine keeps its own copy.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final, TypeAlias

import msgspec

from plasmatui.cluster.etcd.encoding import below, decoded, encoded
from plasmatui.coordination.coordinator import CoordinationError
from plasmatui.model.event import AuditLine

KEPT: Final = 30 * 86_400
"""Seconds that an engine may be down without missing audit lines of the others."""
LEASED: Final = 86_400
"""Seconds after which new lines get a new lease."""
PAGE: Final = 100
"""Lines per request: etcd accepts 128 changes at once."""
MOST: Final = 20_000
"""Maximum number of lines to keep while the store does not answer."""

Call: TypeAlias = Callable[[str, Mapping[str, Any]], Awaitable[dict[str, Any]]]


class StoredFact(msgspec.Struct, frozen=True):
    """A stored fact. `value`: one of the engine's own structs. `marks`: of the machine that it is about."""

    engine: str = ""
    host: str = "?"
    value: bytes = b""
    marks: frozenset[str] = frozenset()


class Listener:
    """Receives facts from other engines. This one ignores them."""

    def fact(self, kind: str, node: str, host: str, value: bytes) -> None:
        """Handle a fact from another engine."""

    def marks_of(self, node: str) -> frozenset[str]:
        """Return the marks by which other engines recognise a node's machine, whatever they call it."""
        return frozenset()

    def name_here(self, node: str, marks: frozenset[str]) -> str:
        """Return this engine's name for the machine of a fact."""
        return node

    def line(self, host: str, line: AuditLine) -> None:
        """Handle an audit line from another engine."""

    def heard(self, engine: str) -> int:
        """Return the number of the last audit line received from an engine."""
        return 0


class SharedFacts:
    """Shares one engine's facts with the others, and reads theirs. For the methods, see also `coordinator.Facts`."""

    def __init__(self, call: Call, prefix: str, id_: str, host: str, listener: Listener) -> None:
        self._call = call
        self._prefix = prefix
        self._id = id_
        self._host = host
        self._listener = listener
        self._known: dict[str, int] = {}
        self._seen = 0
        self._later: dict[str, bytes] = {}
        self._lines: deque[AuditLine] = deque(maxlen=MOST)
        self._lease = ""
        self._lease_end = 0.0

    def asked(self) -> dict[str, Any]:
        """Return the request for everything that is new since the last answer."""
        return {"requestRange": {**below(f"{self._prefix}facts/"), "min_mod_revision": str(self._seen + 1)}}

    async def take(self, kvs: list[dict[str, Any]], revision: int) -> None:
        """Process the answer to `asked`."""
        if revision < self._seen:  # the store was restored from a backup: read everything again
            self._seen = 0
            self._known.clear()
            return
        latest: dict[tuple[str, str], StoredFact] = {}  # a renamed machine has facts under both names
        audits: dict[str, StoredFact] = {}
        for kv in sorted(kvs, key=lambda kv: int(kv["mod_revision"])):
            key = decoded(kv["key"]).decode().removeprefix(f"{self._prefix}facts/")
            new = int(kv["mod_revision"]) > self._known.get(key, 0)
            self._known[key] = max(int(kv["mod_revision"]), self._known.get(key, 0))
            fact = _decoded(decoded(kv["value"]))
            kind, _, name = key.partition("/")
            if not new:
                continue
            if kind != "audit":
                subject = (kind, self._listener.name_here(name, fact.marks))
                latest.pop(subject, None)  # this keeps the order in which they were written
                latest[subject] = fact
            elif fact.engine != self._id:
                audits[name] = fact
        for (kind, name), fact in latest.items():
            if fact.engine != self._id and f"{kind}/{name}" not in self._later:
                self._listener.fact(kind, name, fact.host, fact.value)
        for engine, fact in audits.items():
            await self._read_lines(engine, fact)
        self._seen = max(self._seen, revision)

    def knows(self, key: str) -> bool:
        return key in self._known or key in self._later

    async def put(self, key: str, value: bytes) -> bool:
        name = encoded(f"{self._prefix}facts/{key}")
        same = {"key": name, "target": "MOD", "result": "EQUAL", "mod_revision": str(self._known.get(key, 0))}
        put = {"requestPut": {"key": name, "value": encoded(self._stored(value, key))}}
        done = await self._call("kv/txn", {"compare": [same], "success": [put]})
        if done.get("succeeded"):
            self._known[key] = int(done["header"]["revision"])
        return bool(done.get("succeeded"))

    def tell(self, key: str, value: bytes) -> None:
        self._later[key] = value

    def is_queued(self, key: str) -> bool:
        return key in self._later

    def audit(self, line: AuditLine) -> None:
        self._lines.append(line)

    async def flush(self) -> None:
        """Write everything that is queued. Raises `CoordinationError`."""
        while self._later:
            key, value = next(iter(self._later.items()))
            put = {"key": encoded(f"{self._prefix}facts/{key}"), "value": encoded(self._stored(value, key))}
            done = await self._call("kv/put", put)
            self._known[key] = int(done["header"]["revision"])
            if self._later.get(key) is value:
                del self._later[key]
        while self._lines:
            await self._write_lines([self._lines[place] for place in range(min(PAGE, len(self._lines)))])

    async def _write_lines(self, lines: list[AuditLine]) -> None:
        now = time.monotonic()
        if not self._lease or now > self._lease_end:
            self._lease = str((await self._call("lease/grant", {"TTL": str(KEPT + LEASED)}))["ID"])
            self._lease_end = now + LEASED
        puts = [
            {"requestPut": {"key": self._line(self._id, line.number), "value": encoded(msgspec.msgpack.encode(line)),
                            "lease": self._lease}}
            for line in lines
        ]  # fmt: skip
        last = {"key": encoded(f"{self._prefix}facts/audit/{self._id}")}
        last["value"] = encoded(self._stored(str(lines[-1].number).encode()))
        try:
            await self._call("kv/txn", {"success": [*puts, {"requestPut": last}]})
        except CoordinationError:
            self._lease = ""  # it may be unknown: the store was replaced, or restored from a backup
            raise
        for line in lines:
            if self._lines and self._lines[0] is line:
                self._lines.popleft()

    async def _read_lines(self, engine: str, fact: StoredFact) -> None:
        """Read the new audit lines of another engine."""
        last = int(fact.value) if bytes.isdigit(fact.value) else 0
        number = self._listener.heard(engine)
        number = 0 if number > last else number  # its journal was recreated
        while number < last:
            asked = {"key": self._line(engine, number + 1), "range_end": self._line(engine, last + 1)}
            kvs = (await self._call("kv/range", {**asked, "limit": str(PAGE)})).get("kvs", [])
            for kv in kvs:
                line = _line_of(decoded(kv["value"]))
                if line is not None:
                    self._listener.line(f"{engine} {fact.host}", line)
            if len(kvs) < PAGE:
                return
            number = int(decoded(kvs[-1]["key"]).decode().rpartition("/")[2])

    def _line(self, engine: str, number: int) -> str:
        return encoded(f"{self._prefix}audit/{engine}/{number:012d}")

    def _stored(self, value: bytes, key: str = "") -> bytes:
        marks = self._listener.marks_of(key.partition("/")[2])
        return msgspec.msgpack.encode(StoredFact(self._id, self._host, value, marks))


def _decoded(value: bytes) -> StoredFact:
    try:
        return msgspec.msgpack.decode(value, type=StoredFact)
    except (msgspec.DecodeError, ValueError):  # written by another version
        return StoredFact()


def _line_of(value: bytes) -> AuditLine | None:
    try:
        return msgspec.msgpack.decode(value, type=AuditLine)
    except (msgspec.DecodeError, ValueError):
        return None
