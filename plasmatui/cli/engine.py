"""`plasmatui engine`: start, stop and show the background process that holds all sessions."""

from __future__ import annotations

import os
import select
import signal
import time
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from plasmatui import units
from plasmatui.base import pidfd
from plasmatui.cli.engine_link import engine as connected
from plasmatui.cli.engine_link import expect, require_writable, run_async, running_engine
from plasmatui.cli.failure import DONE, FAILED, UNREACHABLE, Failure
from plasmatui.cli.group import Group
from plasmatui.cli.output import clean, note, print_json, result
from plasmatui.cli.settings import Settings
from plasmatui.client.errors import NOBODY, EngineUnreachableError, OtherVersionError
from plasmatui.model import wire
from plasmatui.model.greeting import Who
from plasmatui.paths import engine_paths

if TYPE_CHECKING:
    from plasmatui.client import EngineClient

STOP_LIMIT = 30.0
"""Seconds that an engine gets to close its sessions with the BMCs."""


@click.group(cls=Group)
def engine() -> None:
    """Start, stop, reload or inspect the background process."""


@engine.command()
@click.pass_obj
def start(settings: Settings) -> int:
    """Start the engine of the inventory if it is not running."""
    return run_async(_start(settings))


async def _start(settings: Settings) -> int:
    async with connected(settings, read_only=True) as client:
        result(
            f"engine is running: process {client.welcome.pid}, {len(client.welcome.nodes)} nodes of "
            f"{_inventory(client)}"
        )
    return DONE


@engine.command()
@click.option("--force", is_flag=True, help="Stop even if operations are running.")
@click.pass_obj
def stop(settings: Settings, force: bool) -> int:
    """Stop the engine. It closes all BMC sessions first."""
    from plasmatui.setup.services import engine_unit

    require_writable(settings)
    code = run_async(stop_engine(settings, force))
    if settings.remote is None and settings.sim is None and (unit := engine_unit(settings.inventory_path())):
        note(f"Any command now starts an engine outside systemd. To avoid that, run: sudo systemctl start {unit}")
    return code


async def stop_engine(settings: Settings, force: bool) -> int:
    import asyncio

    try:
        connected_client = await running_engine(settings)
    except OtherVersionError as error:
        return await _stop_other(error, force)
    except EngineUnreachableError as error:
        if isinstance(error.__cause__, NOBODY):
            note("the engine is not running")
            return DONE
        if not error.pid:
            raise
        await asyncio.to_thread(_end_process, error.pid)
        result(f"engine stopped: process {error.pid}")
        return DONE
    ended = asyncio.Event()
    async with connected_client as client:
        pid = client.welcome.pid
        client.on_lost = lambda _reason: ended.set()
        await client.ask(wire.StopEngine(force))
        try:
            async with asyncio.timeout(STOP_LIMIT):
                await ended.wait()
        except TimeoutError:
            where = settings.remote
            log = f"its log on {where.host}" if where else engine_paths(settings.inventory_path(start_rack=False)).log
            raise Failure(
                FAILED, f"the engine (process {pid}) has not exited after {STOP_LIMIT:g} s", f"see {log}"
            ) from None
        if settings.remote is not None and not client.dismissed:
            raise EngineUnreachableError(f"cannot tell whether the engine has stopped: {client.lost}")
    result(f"engine stopped: process {pid}")
    return DONE


async def _stop_other(other: OtherVersionError, force: bool) -> int:
    """Stop an engine of another version, with messages that every version understands."""
    import asyncio

    from plasmatui.client import end_other
    from plasmatui.client.handshake import FAILURES, ask

    pid = other.engine.pid
    if refused := await end_other(other, force=force):
        raise Failure(FAILED, clean(refused))
    deadline = time.monotonic() + STOP_LIMIT
    while time.monotonic() < deadline:
        try:
            await ask(other.socket, Who())
        except FAILURES:
            result(f"engine stopped: process {pid}, plasmatui {clean(other.engine.version)}")
            return DONE
        await asyncio.sleep(0.1)
    raise Failure(FAILED, f"the engine (process {pid}) has not exited after {STOP_LIMIT:g} s")


def _end_process(pid: int) -> None:
    """Stop an engine without a socket. SIGTERM makes it close its sessions and exit.

    Raises:
        Failure: the engine does not exit.
    """
    try:
        process = pidfd.open_process(pid)
    except ProcessLookupError:
        return
    try:
        pidfd.send_signal(process, signal.SIGTERM)
        if not select.select([process], [], [], STOP_LIMIT)[0]:
            raise Failure(FAILED, f"the engine (process {pid}) has not exited after {STOP_LIMIT:g} s")
    finally:
        os.close(process)


@engine.command()
@click.pass_obj
def reload(settings: Settings) -> int:
    """Make the running engine reload the inventory. It refuses an invalid one and lists every error."""
    require_writable(settings)
    return run_async(_reload(settings))


@engine.command()
@click.pass_obj
def acknowledge(settings: Settings) -> int:
    """Dismiss the notice that the journal was lost. First repeat the locks and drains that were in effect."""
    require_writable(settings)
    return run_async(_acknowledge(settings))


async def _acknowledge(settings: Settings) -> int:
    async with connected(settings, notices=False) as client:
        notes = expect(await client.ask(wire.AcknowledgeLoss()), wire.Done).notes
    result(f"acknowledged: {clean(notes[0])}" if notes else "the journal was not lost; there is nothing to acknowledge")
    return DONE


async def _reload(settings: Settings) -> int:
    try:
        running = await running_engine(settings)
    except EngineUnreachableError as error:
        if isinstance(error.__cause__, NOBODY):
            note("plasmatui: To move the folders of renamed nodes, run `plasmatui engine start`, and reload again.")
        raise
    async with running as client:
        read = expect(await client.ask(wire.Reload()), wire.Snapshot)
        result(f"engine reloaded {_inventory(client)}: {len(read.nodes)} nodes")
        for notice in (*read.files, *read.notices):
            if notice not in client.welcome.notices:
                note(f"plasmatui: {clean(notice)}")
    return DONE


@engine.command()
@click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")
@click.pass_obj
def status(settings: Settings, as_json: bool) -> int:
    """Show whether the engine is running, and its activity. Exit code 5 if it is not running or has another version."""
    return run_async(_status(settings, as_json))


async def _status(settings: Settings, as_json: bool) -> int:
    status_ = await ask_status(settings)
    if isinstance(status_, EngineUnreachableError):
        if as_json:
            print_json({"engine": absent_json(status_)})
        else:
            result(absent_line(status_))
        return UNREACHABLE
    if as_json:
        print_json({"engine": {"running": True, **status_json(status_)}})
    else:
        result("\n".join(status_lines(status_)))
    return DONE


async def ask_status(settings: Settings) -> wire.EngineStatus | EngineUnreachableError:
    """Return the engine's status, or why no usable engine runs. Never starts one."""
    try:
        async with await running_engine(settings, read_only=True) as client:
            return expect(await client.ask(wire.AskEngine()), wire.EngineStatus)
    except EngineUnreachableError as error:
        return error


def absent_json(why: EngineUnreachableError) -> dict[str, Any]:
    """Return JSON values for a missing engine."""
    if isinstance(why, OtherVersionError):
        other = why.engine
        return {
            "running": True, "version": other.version, "protocol": other.protocol, "pid": other.pid, "reason": str(why),
        }  # fmt: skip
    return {"running": False, "reason": str(why)}


def absent_line(why: EngineUnreachableError) -> str:
    """Return a line of text for a missing engine."""
    if isinstance(why, OtherVersionError):
        return f"engine: different version ({why})"
    return f"engine: {'not running' if isinstance(why.__cause__, NOBODY) else 'cannot be queried'} ({why})"


def status_json(status_: wire.EngineStatus) -> dict[str, Any]:
    """Return the engine's status as JSON values."""
    import msgspec

    values = msgspec.to_builtins(status_)
    assert isinstance(values, dict)
    values.pop("type", None)
    values["operations"] = values.pop("running")
    return values


def status_lines(status_: wire.EngineStatus) -> list[str]:
    """Return the engine's status as lines of text."""
    bmcs = ", ".join(f"{count} {word}" for word, count in sorted(status_.counts.items())) or "none"
    numbers = ", ".join(str(number) for number in status_.running)
    running = f"{len(status_.running)} (number{'s' * bool(status_.running[1:])} {numbers})" if numbers else "none"
    up = units.age(time.time() - status_.started)
    lines = [
        f"engine: process {status_.pid}, version {clean(status_.version)}, up {up}",
        f"inventory: {clean(status_.inventory)}",
        f"BMCs: {bmcs}; consoles open: {status_.consoles_open}; operations running: {running}",
        f"load: {status_.cpu_percent:.0f} % of a core, event loop late by {status_.lag_p99_ms:.1f} ms (p99)",
        f"journal: {clean(status_.journal) or 'kept'}",
    ]
    lines += [f"HELD: {clean(text)}" for text in status_.held]
    if status_.other_engine:
        lines.append(f"WARNING: {clean(status_.other_engine)}")
    if status_.shared:
        lines.append(f"WARNING: the shared store cannot be used: {clean(status_.shared)}")
    lines += [
        f"other engine: on {clean(other.host)}, process {other.pid} of {clean(other.user)}, version "
        f"{clean(other.version)}, up {units.age(time.time() - other.started)}"
        for other in status_.engines
    ]
    if status_.idle_exit:
        lines.append(f"the engine exits after {units.duration(status_.idle_exit)} without clients or work")
    for client in status_.clients:
        mode = ", read-only" if client.read_only else ""
        lines.append(
            f"client {client.client}: {client.kind}, {clean(client.user)} on {clean(client.terminal)}, "
            f"since {units.age(time.time() - client.since)}{mode}"
        )
    return lines


@engine.command()
@click.option(
    "--idle", type=float, metavar="S", help="Exit after S seconds without clients or work. With 0, never exit."
)
def run(idle: float | None) -> int:
    """Run the engine in the foreground (for systemd: Type=notify)."""
    # The program's entry sends this command to the engine itself before any command line is read; it stands here so
    # that help lists it. Getting here means that it was called in an unusual way.
    raise click.UsageError("run it as: plasmatui [-i FILE] engine run [--idle S]")


@engine.command()
@click.option("--start", is_flag=True, help="Start the engine if it is not running.")
@click.pass_obj
def pipe(settings: Settings, start: bool) -> int:
    """Connect standard input and output to the engine. `-i ssh://HOST/PATH` runs this on HOST."""
    from plasmatui.client.pipe import serve

    if os.isatty(0):
        raise click.UsageError("this command is for programs; on another host, run: plasmatui -i ssh://HOST/PATH")
    settings.inventory_path()  # refuses an inventory that is on yet another host
    serve(run_async(_socket(settings, start)))
    return DONE


async def _socket(settings: Settings, start: bool) -> Path | None:
    """Return the socket on which the engine answers, None if it does not run."""
    try:
        async with (
            connected(settings, read_only=True, notices=False)
            if start
            else await running_engine(settings, read_only=True)
        ) as client:
            return client.socket
    except OtherVersionError as error:
        return error.socket  # the program at the other end may have its version
    except EngineUnreachableError as error:
        if isinstance(error.__cause__, NOBODY):
            return None
        raise


def _inventory(client: EngineClient) -> str:
    return clean(client.welcome.inventory)
