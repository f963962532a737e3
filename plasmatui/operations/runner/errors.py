"""Errors that end a node's part of an operation early, and the answers a person can give."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from plasmatui.model.words import Stage

if TYPE_CHECKING:
    from plasmatui.nix.failures import Failure
    from plasmatui.nix.rules.rule import Place

EVIDENCE = 8
"""Maximum number of evidence lines in a record."""

LAST_PRINTED = 40
"""Lines of a step's output that may say why it did not finish."""

AGAIN, DONE, STOP = "again", "done", "stop"
"""Possible answers when it is unknown whether an interrupted step took effect."""

LEAVE = {STOP: "leave the node as it is"}


class NodeFailedError(Exception):
    """The node's part failed. `id` is for programs, `message` for people; the evidence lines show the cause.

    `remedy` says what to do, where more is known than the catalogue says about `id`.
    """

    def __init__(
        self,
        id: str,  # noqa: A002 - the record's name
        message: str,
        evidence: tuple[str, ...] = (),
        remedy: str = "",
    ) -> None:
        super().__init__(message)
        self.id = id
        self.message = message
        self.evidence = evidence[-EVIDENCE:]
        self.remedy = remedy


class NotNeededError(NodeFailedError):
    """The reason for a step has gone while it waited, so it was not started."""

    def __init__(self, message: str) -> None:
        super().__init__("refused", message)


class LastingHazardError(NodeFailedError):
    """A step was not started because of a state of the node that no rollback may undo, such as a stopped service."""

    def __init__(self, message: str) -> None:
        super().__init__("refused", message)


def failed(node: str, failure: Failure) -> NodeFailedError:
    """Return the error for a node on which a nix program failed."""
    return NodeFailedError(failure.id, f"{node}: {failure.message}", failure.evidence, failure.remedy)


async def explained(
    node: str, code: int | None, output: bytes | str, stage: Stage | Place | None = None
) -> NodeFailedError:
    """Return the error for a nix program that failed on a node, given its exit code and output. Runs in a thread,
    because parsing a long output takes time."""
    from plasmatui.nix.failures import explain  # its rules are loaded when something fails

    return failed(node, await asyncio.to_thread(explain, code, output, stage))


def unfinished(message: str, output: bytes | str) -> tuple[str, tuple[str, ...], str]:
    """Return message, evidence and remedy for a step that hangs: its suspicious lines, and a guess from them."""
    from plasmatui.nix.failures import find_unfinished, lines_of  # its rules are loaded when something fails

    found = find_unfinished(lines_of(output), None)
    return (message, (), "") if found is None else (f"{message}. {found.message}", found.evidence, found.remedy)


class NodeLeftError(Exception):
    """The node's part was cancelled. The message says what had been done by then."""
