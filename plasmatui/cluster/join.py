"""Tracks a node's first boot, from the journal of its join units and the group's members.

`chainfire-cluster-join.service` and `flaredb-cluster-join.service` log JSON lines with `level` and `message`. These can
be plain, follow a journal prefix, or come inside `journalctl -o json`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final

import msgspec

from plasmatui.cluster.raft import RaftGroup
from plasmatui.cluster.services import joined
from plasmatui.cluster.untrusted_json import cleaned, mapping, text
from plasmatui.text import clean_line

UNITS: Final = {group: f"{group}-cluster-join.service" for group in ("chainfire", "flaredb")}
LINE_LIMIT: Final = 64 * 1024
_UNIT: Final = re.compile(r"(chainfire|flaredb)-cluster-join")
_OWNERS: Final = ("UNIT", "_SYSTEMD_UNIT", "SYSLOG_IDENTIFIER")
_STAMP: Final = "__REALTIME_TIMESTAMP"
_ERRORS: Final = frozenset({"error", "fatal", "critical"})


class JoinState(StrEnum):
    """A node's progress in joining a group. `unknown`: no log line yet; `refused`: it gave up, or was refused."""

    UNKNOWN = "unknown"
    WAITING = "waiting"
    JOINING = "joining"
    JOINED = "joined"
    VOTER = "voter"
    REFUSED = "refused"


@dataclass(frozen=True)
class JoinLine:
    """One line of a join unit. `group`: "" if the line does not name it; `at`: Unix seconds, None without a time."""

    message: str
    level: str = ""
    group: str = ""
    at: float | None = None


@dataclass(frozen=True)
class JoinProgress:
    """A node's progress in joining one group.

    Attributes:
        message: the newest line with this state. reason, remedy: of a refusal.
        finding: "join-refused" or "first-boot-timeout" for a refusal, else "".
        bootstrap: it was one of the nodes that formed the cluster.
    """

    group: str
    state: JoinState = JoinState.UNKNOWN
    message: str = ""
    reason: str = ""
    remedy: str = ""
    finding: str = ""
    bootstrap: bool = False
    at: float | None = None


@dataclass(frozen=True)
class _Refusal:
    """A reason for a refusal. `documented`: its text means a refusal at any log level, not only in an error."""

    pattern: re.Pattern[str]
    finding: str
    reason: str
    remedy: str
    documented: bool = True


# Errors of the join units, and their causes.
_REFUSALS: Final = (
    _Refusal(
        re.compile(r"health check timeout", re.IGNORECASE),
        "first-boot-timeout",
        "its own {group} did not become healthy in time",
        "Look at `systemctl status {group}.service` and `journalctl -u {group}.service` on the node. Check its "
        "certificates, its port and the permissions of its secrets.",
    ),
    _Refusal(
        re.compile(r"configuration file not found", re.IGNORECASE),
        "join-refused",
        "its cluster-config.json is missing",
        "Put cluster-config.json into /etc/nixos/secrets (`secrets/` of the node's configuration) and install again, "
        "or restart {group}-cluster-join.service.",
    ),
    _Refusal(
        re.compile(r"certificate|tls|x509", re.IGNORECASE),
        "join-refused",
        "a TLS certificate is not accepted",
        "Check that the node and the leader have valid certificates from the same CA. Also check the node's clock.",
        documented=False,
    ),
    _Refusal(
        re.compile(r"already (?:a )?member|already exists|duplicate", re.IGNORECASE),
        "join-refused",
        "the cluster already has a member of this name",
        "Remove the old member first, then restart {group}-cluster-join.service on the node.",
        documented=False,
    ),
    _Refusal(
        re.compile(r"join request failed", re.IGNORECASE),
        "join-refused",
        "the leader cannot be reached or refuses it",
        "Check `leader_url` in the node's cluster-config.json. Check that the leader runs and that no firewall "
        "blocks it. Then restart {group}-cluster-join.service on the node.",
    ),
)
_COMPLETE: Final = re.compile(r"cluster join complete", re.IGNORECASE)
_FORMED: Final = re.compile(r"cluster initialized|bootstrap", re.IGNORECASE)
_LOCAL: Final = re.compile(r"local \w+ healthy", re.IGNORECASE)
_WAITING: Final = re.compile(r"waiting for", re.IGNORECASE)


def parse_line(line: str) -> JoinLine | None:
    """Parse a line of a join unit, cleaned. Return None for any other line. Never raises."""
    if len(line) > LINE_LIMIT or "{" not in line:
        return None
    prefix, _, rest = line.partition("{")
    record = _json("{" + rest)
    if "MESSAGE" in record:
        return _from_journal(record)
    named = _UNIT.search(prefix)
    if prefix.strip() and named is None:
        return None
    return _told(record, named.group(1) if named else "")


def _from_journal(record: Mapping[str, object]) -> JoinLine | None:
    """Parse an entry of `journalctl -o json`. `__REALTIME_TIMESTAMP` is in microseconds (systemd.journal-fields(7))."""
    fields = mapping(cleaned({key: record.get(key) for key in (*_OWNERS, _STAMP)}))
    named = next(filter(None, (_UNIT.match(text(fields, owner)) for owner in _OWNERS)), None)
    message = record["MESSAGE"]
    if isinstance(message, list):  # bytes that are not UTF-8, or contain control characters
        data = bytes(byte for byte in message if isinstance(byte, int) and 0 <= byte < 256)
        message = data.decode("utf-8", "replace")
    if named is None or not isinstance(message, str):
        return None
    stamp = text(fields, _STAMP)
    at = int(stamp) / 1e6 if stamp.isascii() and stamp.isdecimal() and len(stamp) < 19 else None
    told = _told(_json(message), named.group(1), at)
    shown = clean_line(message)
    return told or (JoinLine(shown, "", named.group(1), at) if shown else None)


def _told(record: Mapping[str, object], group: str, at: float | None = None) -> JoinLine | None:
    fields = mapping(cleaned(record))
    message = text(fields, "message", "msg")
    return JoinLine(message, text(fields, "level").lower(), group, at) if message else None


def _json(line: str) -> Mapping[str, object]:
    """Return the JSON object in a text, or an empty one for anything else."""
    try:
        found: object = msgspec.json.decode(line)
    except (msgspec.DecodeError, UnicodeError, RecursionError, ValueError):
        return {}
    return found if isinstance(found, dict) else {}


def follow(progress: JoinProgress, line: JoinLine) -> JoinProgress:
    """Return the progress after one more line. Lines of other groups change nothing. Pure."""
    if line.group and line.group != progress.group:
        return progress
    base = replace(progress, message=line.message, at=line.at if line.at is not None else progress.at)
    said = line.message
    for refusal in _REFUSALS:
        if (refusal.documented or line.level in _ERRORS) and refusal.pattern.search(said):
            reason, remedy = (each.format(group=progress.group) for each in (refusal.reason, refusal.remedy))
            return replace(base, state=JoinState.REFUSED, reason=reason, remedy=remedy, finding=refusal.finding)
    if line.level in _ERRORS:
        return replace(base, state=JoinState.REFUSED, reason=said, remedy="", finding="join-refused")
    quiet = replace(base, reason="", remedy="", finding="")
    if _COMPLETE.search(said):
        return replace(quiet, state=JoinState.JOINED)
    if _LOCAL.search(said):
        return replace(quiet, state=JoinState.JOINING)
    if _FORMED.search(said):
        return replace(quiet, state=JoinState.JOINING, bootstrap=True)
    if _WAITING.search(said):
        return replace(quiet, state=JoinState.WAITING)
    return replace(base, state=JoinState.JOINING) if base.state is JoinState.UNKNOWN else base


def progress(group: str, lines: Iterable[str]) -> JoinProgress:
    """Return a node's progress in joining a group from its journal lines, oldest first."""
    found = JoinProgress(group)
    for line in lines:
        parsed = parse_line(line)
        if parsed is not None:
            found = follow(found, parsed)
    return found


def confirmed(found: JoinProgress, group: RaftGroup, node: str) -> JoinProgress:
    """Compare the progress with the group's member list, which alone proves that a node is a voter.

    If a node logs that it has joined but a readable group does not list it, it is still joining. If the group lists it
    as healthy, an earlier refusal no longer counts.
    """
    shown = joined(group, node)
    member = group.member(node)
    if shown.ok and member is not None:
        state = JoinState.VOTER if member.voter else JoinState.JOINED
        return replace(found, state=state, message=shown.message, reason="", remedy="", finding="")
    if found.state is JoinState.JOINED and group.readable:
        return replace(found, state=JoinState.JOINING, message=shown.message)
    return found
