"""Parse times in options."""

from __future__ import annotations

import time

import click

from plasmatui import units
from plasmatui.base.times import moment
from plasmatui.cli.failure import USAGE, Failure
from plasmatui.cli.output import note
from plasmatui.model import wire

at_option = click.option(
    "--at",
    metavar="T",
    help="Show the state at time T: 10m (ago), 14:30, 2026-11-21 or '2026-11-21 14:30'.",
)


def moment_of(option: str, text: str) -> float:
    """Convert an option to Unix seconds.

    Raises:
        Failure: it is not a valid time.
    """
    try:
        return moment(text, time.time())
    except ValueError as error:
        raise Failure(USAGE, f"{option}: {error}") from None


def past_of(text: str) -> float:
    """Return the moment of `--at`.

    Raises:
        Failure: it is not a valid time, or is in the future.
    """
    at = moment_of("--at", text)
    if at > time.time():
        raise Failure(USAGE, f"--at {text}: that is in the future", "name a time in the past")
    return at


def note_of(past: wire.Past) -> None:
    """Say which moment is shown, and if no data is stored for it."""
    note(f"plasmatui: as known at {units.moment(past.at)}, {units.age(time.time() - past.at)} ago")
    if past.silent:
        note(f"plasmatui: no engine was running at that time, so this is the state at {units.moment(past.silent)}")
