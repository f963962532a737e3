"""A question to a node has three outcomes: yes, no, and not known. After the third, the question is asked again."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable, Sequence
from typing import TYPE_CHECKING, Final, TypeVar

from plasmatui.model.command import CommandError, CommandFailedError, Completed, shown
from plasmatui.text import last_lines

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

T = TypeVar("T")

PAUSES: Final = (0.25, 0.5, 1.0, 2.0, 4.0, 8.0, 10.0)
"""Seconds between the attempts. Together they exceed the 25 s that systemd's programs wait for an answer on D-Bus."""

SYSTEMD_AWAY: Final = re.compile(
    rb"^Failed to (?:connect to .*bus|.*: (?:Connection (?:reset by peer|timed out)|Transport endpoint is not))",
    re.MULTILINE,
)
"""What systemctl and systemd-run print while systemd executes itself again, as in many activations of NixOS."""


class NoAnswerError(CommandError):
    """A program has failed without saying yes or no."""

    def __init__(self, node: str, argv: Sequence[str], ran: Completed) -> None:
        reason = "".join(f": {line}" for line in last_lines(ran.err)[-1:])
        super().__init__("command-failed", f"{node}: {shown(argv)} gave no answer{reason}")


def is_silent(ran: Completed) -> bool:
    """Whether a program has failed with neither a result nor a reason of its own."""
    return ran.status != 0 and not ran.out.strip() and (not ran.err.strip() or bool(SYSTEMD_AWAY.search(ran.err)))


def is_unanswered(error: CommandError) -> bool:
    """Whether an error leaves open what the node would have answered."""
    silent = isinstance(error, CommandFailedError) and not error.lines
    return silent or isinstance(error, NoAnswerError) or error.id == "ssh-lost"


async def until_answered(question: Callable[[], Awaitable[T]]) -> T:
    """Repeat a question, or an action that may be done twice, while it gets no answer.

    Raises:
        CommandError: that of the last attempt.
    """
    for pause in PAUSES:
        try:
            return await question()
        except CommandError as error:
            if not is_unanswered(error):
                raise
        await asyncio.sleep(pause)
    return await question()


async def ask(
    host: Host, argv: Sequence[str], *, limit: float, sudo: bool | None = None, check: bool = False
) -> Completed:
    """Same as `Host.run`, for a program that may run twice and never fails in silence."""

    async def question() -> Completed:
        ran = await host.run(argv, limit=limit, sudo=sudo)
        if is_silent(ran):
            raise NoAnswerError(host.node, argv, ran)
        if check and ran.status != 0:
            raise CommandFailedError(host.node, argv, ran.status, last_lines(ran.out + ran.err))
        return ran

    return await until_answered(question)
