"""Limit requests while the screen shows a past moment: only data of that moment can be requested.

All requests of the screen pass through here. Changes are refused, and no current data appears as past data.
"""

from __future__ import annotations

import msgspec

from plasmatui import units
from plasmatui.client import EngineError
from plasmatui.model import wire

_ANYWAY = (
    wire.AskPast,
    wire.AskTimelineAt,
    wire.AskOperationLog,
    wire.ConsoleAt,
    wire.ConsoleHistory,
    wire.ConsoleClose,
    wire.Here,
    wire.Watch,
    wire.ListAudit,
)
"""Requests that do not depend on the moment, or whose answer is filtered later."""

FLEETING = (wire.AskTimeline, wire.ListEvents, wire.ListOperations, wire.ListAudit)
"""Requests whose answers only apply to the moment of the request."""


def dated(body: wire.RequestBody, past: wire.Past | None) -> wire.RequestBody:
    """Return a request for the moment that is shown.

    Raises:
        EngineError: the request changes something, or its data is not stored for the past.
    """
    if past is None or isinstance(body, _ANYWAY):
        return body
    match body:
        case wire.AskTimeline():
            return wire.AskTimelineAt(body.node, past.at, body.limit)
        case wire.ListOperations() if body.number:  # one that had ended by then is still the same
            return body
        case wire.ListEvents():
            return msgspec.structs.replace(body, before=min(body.before or past.last + 1, past.last + 1))
        case wire.ListLogs() | wire.SearchLogs():
            until = min(past.at, body.filter.until or past.at)
            return msgspec.structs.replace(body, filter=msgspec.structs.replace(body.filter, until=until))
        case wire.FollowLogs():
            return wire.FollowLogs(None)
        case _:
            raise EngineError(wire.Problem("past", not_of_the_past(past)))


def not_of_the_past(past: wire.Past) -> str:
    """Return the reason why something is unavailable for the past."""
    return f"you are viewing the past ({units.moment(past.at)}); :now returns to the present"
