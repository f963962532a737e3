"""Reports answers that we cannot understand, and safety checks that could not run."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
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
_JUST_NOW: Final = 1.0
"""Seconds within which an error follows the answer that has caused it."""

_has_no_site: ContextVar[bool] = ContextVar("no site for a bundle", default=False)


def excerpt(answer: bytes | str) -> str:
    """Return the start of an answer as one short line."""
    text = decode(answer[:_SEARCHED]) if isinstance(answer, bytes) else answer[:_SEARCHED]
    masked = " ".join(map(clean_line, text.splitlines()))
    return clean_line(" ".join(masked.split()), _EXCERPT) or "nothing"


@contextmanager
def without_bundles() -> Iterator[None]:
    """Advise `-v` in the enclosed code, which runs before there is an inventory to make a bundle of."""
    token = _has_no_site.set(True)
    try:
        yield
    finally:
        _has_no_site.reset(token)


def how_to_report(node: str) -> str:
    if _has_no_site.get():
        return "To report this, attach what the command prints with -v"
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


def bmc_failed(node: str, message: str) -> None:
    """Mark the answer of a BMC that has just led to an error. A status alone is no mark, since many are routine."""
    record = recording.last_of(node)
    if record is None or record.protocol not in ("ipmi", "redfish") or time.time() - record.end > _JUST_NOW:
        return
    if record.has_error_status and not record.problem:
        recording.publish(replace(record, problem=message, count=1))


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
