"""Reads Redfish resources and collections, all with size limits.

Resources that a BMC lists but does not have (404 or 501) are skipped. Those that it fails to return are skipped too,
and named in `RedfishHttp.unread`. If the BMC is busy or stops answering, that is an error.
"""

from __future__ import annotations

from typing import Final

from plasmatui.bmc.controller import BmcError
from plasmatui.bmc.redfish import parse
from plasmatui.bmc.redfish.http import RedfishHttp, RefusedError
from plasmatui.bmc.redfish.parse import Json

CHASSIS_LIMIT: Final = 4
MEMBER_LIMIT: Final = 256


async def resource(http: RedfishHttp, path: str) -> Json:
    """Return an optional resource, or {} if there is no path to it or the BMC does not return it."""
    if not path:
        return {}
    try:
        return (await http.get(path)).body
    except BmcError as error:
        if error.id not in ("unsupported", "rejected") or (error.temporary and not broken(error)):
            raise
        if error.id == "rejected":
            http.unread[path] = error.message.removeprefix(f"{http.where}: ")
        return {}


def broken(error: BmcError) -> bool:
    """Whether the BMC had an internal error. For an optional resource that is often permanent, and not worth a wait."""
    return isinstance(error, RefusedError) and error.status == 500


async def members(http: RedfishHttp, path: str, limit: int = MEMBER_LIMIT, first: Json | None = None) -> list[Json]:
    """Return at most `limit` members of a collection from all its pages: links, or whole resources.

    `first` is its first page, if that was already read.
    """
    found: list[Json] = []
    seen: set[str] = set()
    if first is not None:
        seen.add(path)
        found += parse.parts(first, "Members")
        path = parse.local(first.get("Members@odata.nextLink"))
    while path and path not in seen and len(found) < limit:
        seen.add(path)
        page = await resource(http, path)
        found += parse.parts(page, "Members")
        path = parse.local(page.get("Members@odata.nextLink"))
    return found[:limit]


async def whole_members(http: RedfishHttp, path: str, limit: int = MEMBER_LIMIT) -> list[tuple[str, Json]]:
    """Return the members of a collection as resources, each with its path."""
    found = []
    expanded = _expanded(http, path)
    first = await resource(http, expanded) if expanded != path else {}
    http.unread.pop(expanded, None)  # an iRMC offers $expand and refuses it for some collections (check_redfish 20)
    for member in await members(http, path, limit, first or None):
        place = parse.link(member)
        found.append((place, member if len(member) > 1 else await resource(http, place)))
    return found


def _expanded(http: RedfishHttp, path: str) -> str:
    """Return the path that returns a collection with its members, if the service supports it (DSP0266, $expand)."""
    expand = parse.part(http.root, "ProtocolFeaturesSupported", "ExpandQuery")
    if not path or "?" in path:
        return path
    if expand.get("NoLinks") is True:
        return f"{path}?$expand=."
    return path
