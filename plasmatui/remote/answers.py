"""A query to a node has three outcomes: yes, no, and unknown. If it is unknown, the query is repeated."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable, Sequence
from typing import Final, TypeVar

from plasmatui.model.command import CommandError, CommandFailedError, Completed, shown
from plasmatui.text import last_lines

T = TypeVar("T")

RETRY_DELAYS: Final = (0.25, 0.5, 1.0, 2.0, 4.0, 8.0, 10.0)
"""Seconds between the attempts. Together they exceed the 25 s that systemd's programs wait for an answer on D-Bus."""

SYSTEMD_UNAVAILABLE_RE: Final = re.compile(
    rb"^Failed to (?:connect to .*bus|.*: (?:Connection (?:reset by peer|timed out)|Transport endpoint is not))",
    re.MULTILINE,
)
"""What systemctl and systemd-run print while systemd executes itself again, as in many activations of NixOS."""

_BEGIN_MARKER, _FAILED_MARKER = "--", "failed"


class NoAnswerError(CommandError):
    """A program has failed without saying yes or no."""

    def __init__(self, node: str, argv: Sequence[str], ran: Completed) -> None:
        reason = "".join(f": {line}" for line in last_lines(ran.err)[-1:])
        super().__init__("command-failed", f"{node}: {shown(argv)} gave no answer{reason}")


def failed_without_reason(ran: Completed) -> bool:
    """Whether a program has failed with neither a result nor a reason of its own."""
    return (
        ran.status != 0
        and not ran.out.strip()
        and (not ran.err.strip() or bool(SYSTEMD_UNAVAILABLE_RE.search(ran.err)))
    )


def has_unexplained_failure(ran: Completed) -> bool:
    """Whether a program, or a query of a `multi_query_argv`, has failed without any output. Some programs say no in
    this way, so it is believed the second time."""
    return failed_without_reason(ran) or f"{_BEGIN_MARKER}\n{_FAILED_MARKER}\n".encode() in ran.err


def multi_query_argv(*questions: str) -> tuple[str, ...]:
    """Return a command that prints the answers to several queries, with a line `--` between them."""
    marked = (f"echo {_BEGIN_MARKER} >&2; {question} || echo {_FAILED_MARKER} >&2" for question in questions)
    return ("sh", "-c", "; echo --; ".join(marked))


def script_errors_of(ran: Completed) -> str:
    """Return what the queries of a `multi_query_argv` have printed as errors."""
    return " ".join(
        line for line in ran.err.decode(errors="replace").splitlines() if line not in (_BEGIN_MARKER, _FAILED_MARKER)
    )


def is_unanswered(error: CommandError) -> bool:
    """Whether an error leaves open what the node would have answered."""
    silent = isinstance(error, CommandFailedError) and failed_without_reason(
        Completed(1, err="\n".join(error.lines).encode())
    )
    return silent or isinstance(error, NoAnswerError) or error.id == "ssh-lost"


async def retry_until_answered(query: Callable[[], Awaitable[T]]) -> T:
    """Repeat a query, or an action that may be done twice, while it gets no answer.

    Raises:
        CommandError: that of the last attempt.
    """
    for pause in RETRY_DELAYS:
        try:
            return await query()
        except CommandError as error:
            if not is_unanswered(error):
                raise
        await asyncio.sleep(pause)
    return await query()
