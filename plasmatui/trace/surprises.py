"""Reports answers that we cannot understand, and safety checks that could not run."""

from __future__ import annotations

import re
from typing import Final

from msgspec.structs import replace

from plasmatui.text import clean_line, decode
from plasmatui.trace import recording
from plasmatui.trace.recording import Keep, Record

_EXCERPT: Final = 80
_REQUEST: Final = 60
_SEARCHED: Final = 4096
_NOISE: Final = re.compile(r"^/\S*/| --extra-experimental-features '[^']*'")
"""What would fill a shortened command before it says anything."""


def excerpt(answer: bytes | str) -> str:
    """Return the start of an answer as one short line."""
    text = decode(answer[:_SEARCHED]) if isinstance(answer, bytes) else answer[:_SEARCHED]
    masked = " ".join(map(clean_line, text.splitlines()))
    return clean_line(" ".join(masked.split()), _EXCERPT) or "nothing"


def how_to_report(node: str) -> str:
    return f"To report this, run `plasmatui bundle {node or '@all'} -o report`"


def not_understood(answer: bytes | str, reason: str, *, quote: bool = False) -> str:
    """Mark the exchange that has just returned `answer`, so that polls do not push it out of the trace.

    Return the end of an error message: the request, and how to report it. Return "" if the trace lacks the exchange.
    With `quote` it begins with an excerpt, unless the answer is kept out of the trace.
    """
    record = _source_of(answer if isinstance(answer, bytes) else answer.encode(errors="replace"))
    if record is None:
        return ""
    recording.publish(replace(record, problem=f"not understood: {reason}", count=1))
    request = clean_line(" ".join(_NOISE.sub("", record.request).split()), _REQUEST)
    quoted = f": {excerpt(answer)}" if quote and record.keep is Keep.ALL else ""
    return f"{quoted}. The request was `{request}`. {how_to_report(record.node)}"


def tolerated(node: str, request: str, message: str) -> None:
    """Report an answer that was not understood, although the caller continues without an error."""
    recording.warn(message)
    for record in recording.recent():
        if record.node == node and record.request.rstrip("/") == request.rstrip("/"):
            recording.publish(replace(record, problem=message, is_warning=True, count=1))
            return


def check_skipped(node: str, check: str, reason: str) -> None:
    """Note in the operation's log that a safety check could not run. `check` continues the words "Could not check"."""
    if recording.current_cause().node == node:
        with Record("check", node, check, Keep.ALL, is_warning=True) as record:
            record.problem = f"Could not check {check}: {reason}"


def _source_of(answer: bytes) -> Record | None:
    start = answer.strip()[:_SEARCHED]
    for record in recording.recent():
        is_source = start in record.output if start and record.output else record.size == len(answer)
        if is_source and record.status is not None:
            return record
    return None
