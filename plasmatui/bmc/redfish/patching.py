"""Changes a resource with PATCH, on condition that it is unchanged since it was read (DSP0266, "ETags")."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from plasmatui.bmc.redfish.http import Answer, RedfishHttp, RefusedError
from plasmatui.bmc.redfish.tasks import task_done

_FAILED, _REQUIRED = 412, 428
_PRECONDITION: Final = (_FAILED, _REQUIRED)


async def etag(http: RedfishHttp, path: str) -> str:
    """Return the tag of a resource. "" if it cannot be read, which does not forbid a change: AMI's settings exist only
    while something is pending."""
    try:
        return (await http.get(path)).match
    except RefusedError as error:
        if error.temporary:
            raise
        return ""


async def patch(
    http: RedfishHttp, path: str, body: Mapping[str, object], match: str | None = None, wait: float | None = None
) -> Answer:
    """Make a change, and follow its task. If the resource has changed, or the BMC expects another tag, try others.

    A weak tag never matches (RFC 9110, section 13.1.1), but some BMCs return one and accept it only without its prefix.

    Args:
        match: the tag; None reads it. wait: see `task_done`.
    """
    tags = [await etag(http, path) if match is None else match]
    for tag in tags:
        try:
            answer = await http.call("PATCH", path, body, {"If-Match": tag} if tag else None)
        except RefusedError as error:
            if error.status not in _PRECONDITION:
                raise
            refused, more = error, ["*"] if error.status == _REQUIRED else []
            if len(tags) == 1:
                fresh = await etag(http, path)
                more = [fresh, fresh.removeprefix("W/"), "", *more]
            tags += [each for each in dict.fromkeys(more) if each not in tags]
        else:
            await task_done(http, answer, f"PATCH {path}", wait)
            return answer
    raise refused
