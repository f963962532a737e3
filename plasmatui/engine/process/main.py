"""`plasmatui -i FILE engine run [--idle S]`: the engine in the foreground, as systemd and the client start it."""

from __future__ import annotations

import argparse
import asyncio
import importlib
import logging
import os
import signal
import sys
from collections.abc import Sequence

from plasmatui.engine.alerts.failed_start import LastHook
from plasmatui.engine.devices import make_devices
from plasmatui.engine.engine import Engine
from plasmatui.engine.process.crash_files import handle_faults, log_stacks, write_crash_file
from plasmatui.engine.process.inventory_lock import Claim
from plasmatui.engine.process.memory import settle_memory
from plasmatui.engine.process.process import (
    EngineRunsError,
    EngineStartError,
    look_up_apart,
    make_directories,
    notify,
    raise_file_limit,
    set_up_log,
)
from plasmatui.inventory.inventory import InventoryError
from plasmatui.inventory.loader import load
from plasmatui.model.orders import ORDERS
from plasmatui.operations.kind_registry import kind_for
from plasmatui.paths import EnginePaths, NoHomeError, UnsafeDirectoryError, check_shared, engine_paths

log = logging.getLogger(__name__)

EXIT_OK, EXIT_FAILED, EXIT_USAGE = 0, 1, 2

EXIT_RUNS = 75
"""Another engine holds the lock (EX_TEMPFAIL of sysexits(3)). The caller may try again when it has ended."""

SETTLED = 60.0
"""Seconds after the start until the engine loads the modules that it has not needed yet."""

LATER = (
    "plasmatui.cluster.dns",
    "plasmatui.engine.boots.log_feed",
    "plasmatui.engine.boots.line_reader",
    "plasmatui.watch.rules.order",
)
"""Modules that are loaded then, besides those of all operations."""


async def run_engine(paths: EnginePaths, *, idle: float | None = None) -> int:
    """Run the engine of an inventory until it is stopped. Return the exit code.

    Args:
        idle: see `Engine.start`.
    """
    try:
        make_directories(paths)
        claim = Claim(paths)
    except EngineRunsError as error:  # the log is the other engine's
        return _say(str(error), EXIT_RUNS)
    except (EngineStartError, OSError) as error:
        _say(str(error), EXIT_FAILED)
        await LastHook(paths).notify_failed_start(str(error))
        return EXIT_FAILED
    keeping = asyncio.create_task(claim.keep(), name="lock")
    loading = asyncio.create_task(load_rest(), name="load the rest")
    try:
        set_up_log(paths.log)
        raise_file_limit()
        look_up_apart(asyncio.get_running_loop())
        handle_faults(asyncio.get_running_loop())
        if claim.problem:
            log.warning("%s", claim.problem)
        try:
            inventory = await asyncio.to_thread(lambda: load(paths.current()))
            if inventory.policy.access is not None:
                check_shared(paths.shared.parent)  # before any BMC has a session of an engine that may not be
            engine = await Engine.start(paths, inventory, make_devices, idle=idle, before_serving=_handle_signals)
        except (InventoryError, OSError) as error:
            return await _refuse(paths, str(error), EXIT_USAGE)
        except (EngineStartError, UnsafeDirectoryError) as error:
            return await _refuse(paths, str(error), EXIT_FAILED)
        except Exception as error:
            await LastHook(paths).notify_failed_start(f"It hit an unexpected {type(error).__name__}.")
            raise
        notify(f"READY=1\nMAINPID={os.getpid()}")
        await engine.stopped.wait()
        notify("STOPPING=1")
        await engine.close()
        return EXIT_OK
    finally:
        keeping.cancel()
        loading.cancel()
        claim.release()


async def load_rest(after: float = SETTLED) -> None:
    """Load what was skipped for a quick start. When plasmatui is updated, running operations then end with the version
    that began them."""
    await asyncio.sleep(after)
    for name in LATER:
        await asyncio.to_thread(importlib.import_module, name)
    for order in ORDERS:
        await asyncio.to_thread(kind_for, order)


async def _refuse(paths: EnginePaths, message: str, code: int) -> int:
    log.error("%s", message)
    _say(message, code)
    await LastHook(paths).notify_failed_start(message)
    return code


def _say(message: str, code: int) -> int:
    print(f"plasmatui engine: {message}", file=sys.stderr, flush=True)  # noqa: T201 - who starts it reads this
    return code


def _handle_signals(engine: Engine) -> None:
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, engine.stop, f"signal {number.name}")
    loop.add_signal_handler(signal.SIGHUP, engine.reload_soon)
    loop.add_signal_handler(signal.SIGUSR1, log_stacks)


def _seconds(text: str) -> float:
    value = float(text)
    if value < 0:
        raise ValueError
    return value


def _arguments(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="plasmatui", description="Run the engine in the foreground.")
    parser.add_argument(
        "-i", "--inventory", metavar="FILE", default=os.environ.get("PLASMATUI_INVENTORY") or "inventory.yaml"
    )
    parser.add_argument("words", nargs=2, metavar="engine run")
    parser.add_argument(
        "--idle",
        type=_seconds,
        metavar="S",
        help="Exit after S seconds without clients, even while consoles are recorded. With 0, never exit. Default: "
        "exit after 1800 seconds, unless consoles are recorded.",
    )
    return parser.parse_intermixed_args(arguments)


def main(arguments: Sequence[str]) -> int:
    """Run the engine and return the exit code."""
    chosen = _arguments(arguments)
    settle_memory()
    try:
        return asyncio.run(run_engine(engine_paths(chosen.inventory), idle=chosen.idle))
    except KeyboardInterrupt:
        return 130
    except NoHomeError as error:
        print(f"plasmatui engine: {error}", file=sys.stderr)  # noqa: T201
        return 2
    except Exception as error:  # noqa: BLE001 - the boundary of the process: a crash file without locals, and two lines
        path = write_crash_file(error, "engine")
        print(  # noqa: T201
            f"plasmatui engine: unexpected {type(error).__name__}; BMC sessions may stay open for a minute\nplease "
            f"report it with {path}",
            file=sys.stderr,
        )
        return 1
