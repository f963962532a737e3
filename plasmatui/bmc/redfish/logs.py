"""Reads the hardware event log over Redfish (DMTF DSP0268, `LogService`): finds the right logs, and their newest
entries."""

from __future__ import annotations

from typing import Final, NamedTuple

from plasmatui.bmc.controller import BmcError
from plasmatui.bmc.redfish import parse
from plasmatui.bmc.redfish.http import RedfishHttp
from plasmatui.bmc.redfish.parse import Json
from plasmatui.bmc.redfish.resources import CHASSIS_LIMIT, broken, resource, whole_members
from plasmatui.model.bmc import SelEntry

PAGE_LIMIT: Final = 200
LOG_LIMIT: Final = 1000
"""Maximum number of event log entries to keep, newest first."""
SINGLE_LIMIT: Final = 100
"""Maximum number of entries to read one by one, if a BMC returns only links to them."""

# Names of hardware event logs, best first. If a BMC has one of the first kind, the others are not better.
_NAMES: Final = ("sel", "iml", "eventlog", "event", "platform", "log")
_OF_OTHERS: Final = ("audit", "security", "lifecycle", "lclog")
"""Logs of actions by users, read only if the others contain nothing."""
_OF_PROGRAMS: Final = ("dump", "journal", "debug", "diagnostic", "postcode", "hostlogger")
"""Logs of programs, read only if there is no other log."""
_LAST: Final = len(_NAMES) + 2


class Logged(NamedTuple):
    """An entry with its resource, and a time to sort it by."""

    order: float
    entry: SelEntry
    body: Json


async def sel(http: RedfishHttp, system: parse.System) -> tuple[SelEntry, ...]:
    return tuple(each.entry for each in await newest_entries(http, system))


async def newest_entries(http: RedfishHttp, system: parse.System) -> list[Logged]:
    """Return the newest entries of the system's event log, oldest first. Several hardware event logs are merged.

    Raises:
        BmcError: "unsupported": there is no log.
    """
    logs = await _logs(http, system)
    if not logs:
        raise BmcError("unsupported", f"{http.where}: it offers no event log over Redfish")
    found: list[Logged] = []
    read = 0
    failed: BmcError | None = None
    for rank in sorted(set(logs.values())):
        if rank == _LAST and failed is None and min(logs.values()) < _LAST:
            break
        for path in (path for path, its in logs.items() if its == rank):
            try:
                entries = _timed(await _entries(http, path))
            except BmcError as error:
                if error.id not in ("unsupported", "rejected") or (error.temporary and not broken(error)):
                    raise
                failed = error
                continue
            read += bool(entries)
            # Two logs may contain the same event, but within one log a repeated event is a new one.
            known = {(entry.time, entry.event) for _, entry, _ in found if entry.time is not None}
            found += [one for one in entries if (one.entry.time, one.entry.event) not in known]
        if found or (rank == 0 and failed is None):
            break
    if not found and failed is not None:
        raise failed
    if read > 1:  # a single log keeps its order: the BMC's clock may have been set back
        found.sort(key=lambda one: one.order)
    return found[-LOG_LIMIT:]


async def _logs(http: RedfishHttp, system: parse.System) -> dict[str, int]:
    """Return the paths to the entries of all logs of the system, its managers and chassis, with their rank: 0 is
    best."""
    services = [system.log_services]
    for path in (*system.managers[:CHASSIS_LIMIT], *system.chassis[:CHASSIS_LIMIT]):
        services.append(parse.link(await resource(http, path), "LogServices"))
    found: dict[str, int] = {}
    for service in dict.fromkeys(services):
        for place, body in await whole_members(http, service, 16):
            if entries := parse.link(body, "Entries"):
                found.setdefault(entries, _rank(place, body))
    return found


def _rank(path: str, body: Json) -> int:
    if parse.text(body, "LogEntryType") == "SEL":
        return 0
    name = (parse.text(body, "Id") or path.rstrip("/").rsplit("/", 1)[-1]).lower()
    if any(word in name for word in _OF_PROGRAMS):
        return _LAST
    if any(word in name for word in _OF_OTHERS):
        return len(_NAMES) + 1
    return next((rank for rank, word in enumerate(_NAMES) if word in name), len(_NAMES))


def _timed(items: list[Json]) -> list[Logged]:
    """Return the entries of one log, oldest first, each with a time to sort by. An entry without a time gets that of
    the one before it, so that it keeps its position."""
    entries = [(parse.sel_entry(item, place), item) for place, item in enumerate(items, 1) if item]
    times = [entry.time for entry, _ in entries if entry.time is not None]
    if all(parse.text(item, "Id").isdigit() for item in items):
        entries.sort(key=lambda pair: pair[0].record)
    elif times and times[0] > times[-1]:
        entries.reverse()
    last = next((entry.time for entry, _ in entries if entry.time is not None), 0.0)
    found = []
    for entry, item in entries:
        last = last if entry.time is None else entry.time
        found.append(Logged(last, entry, item))
    return found


async def _entries(http: RedfishHttp, path: str) -> list[Json]:
    """Return the newest entries of a log as resources."""
    entries = await _newest(http, path)
    bare = [place for place in (parse.link(item) for item in entries if len(item) <= 1) if place]
    return [item for item in entries if len(item) > 1] + [await resource(http, each) for each in bare[-SINGLE_LIMIT:]]


async def _newest(http: RedfishHttp, path: str) -> list[Json]:
    """Return the newest members of a log, whether its pages start with the newest or the oldest.

    If the newest come first, pages are read until there are enough. If the oldest come first, reading starts near the
    end if the service supports $skip (DSP0266); otherwise all pages are read.
    """
    page = (await http.get(path)).body
    found = parse.parts(page, "Members")
    following = parse.local(page.get("Members@odata.nextLink"))
    newest_first = len(found) > 1 and parse.sel_entry(found[0], 0).record > parse.sel_entry(found[-1], 0).record
    total = int(parse.number(page, "Members@odata.count") or 0)
    if following and not newest_first and total > LOG_LIMIT + len(found) and _can_skip(http):
        found, following = [], f"{path}?$skip={total - LOG_LIMIT}"
    seen: set[str] = set()
    while following and following not in seen and len(seen) < PAGE_LIMIT:
        if newest_first and len(found) >= LOG_LIMIT:
            break
        seen.add(following)
        page = (await http.get(following)).body
        members = parse.parts(page, "Members")
        if members and members[-1] in found:  # the BMC ignores the page's number, and begins again
            break
        found += members
        following = parse.local(page.get("Members@odata.nextLink"))
    return found[:LOG_LIMIT] if newest_first else found[-LOG_LIMIT:]


def _can_skip(http: RedfishHttp) -> bool:
    return parse.part(http.root, "ProtocolFeaturesSupported").get("TopSkipQuery") is True
