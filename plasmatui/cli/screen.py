"""`plasmatui` without a command: open the screen, or show why it cannot open."""

from __future__ import annotations

import dataclasses
import gc
import os
import re
from pathlib import Path
from typing import TYPE_CHECKING

from plasmatui.cli.failure import USAGE, Failure
from plasmatui.cli.inventories import WrongInventoryError, refuse_wrong_inventory
from plasmatui.cli.settings import SIM_NODES, NoInventoryError, Settings, found_everywhere

if TYPE_CHECKING:
    from plasmatui.inventory.inventory import Diagnostic
    from plasmatui.ui.commands.cli_interface import RealCommands
    from plasmatui.ui.options import Connect, Engine
    from plasmatui.ui.welcome import Trouble

_SECRET = re.compile(r"passw|token|secret|passphrase", re.I)


def open_screen(settings: Settings) -> int:
    """Open the screen and return its exit code. If something is missing, show it on a screen with keys to solve it.

    Raises:
        Failure: this is no terminal, or there is no valid inventory and the user quit.
    """
    from plasmatui.paths import engine_paths
    from plasmatui.ui.start import NoTerminalError, check_terminal, only_ascii, start

    try:
        check_terminal()
    except NoTerminalError as error:
        raise Failure(USAGE, str(error)) from error
    remote = settings.remote
    settings, path = _usable(settings) if remote is None else (settings, Path(str(remote)))
    gc.disable()  # saves a tenth of the time to the first frame; `OpeningScreen` turns it on again
    from plasmatui.ui.options import TuiOptions

    return start(
        TuiOptions(
            path,
            real_commands=real_commands,
            read_only=settings.read_only,
            theme=settings.theme or "",
            ascii=settings.ascii or only_ascii(os.environ),
            mouse=settings.mouse,
            connect=_connector(path, settings) if settings.sim is not None else None,
            command=_command(path, settings),
            keep=engine_paths(path).screen if remote is None else remote.screen,
            tour=_tour(path, settings),
            guide=settings.sim is None and remote is None and not settings.read_only,
        )
    )


def real_commands() -> RealCommands:
    from plasmatui.cli.for_screen import ScreenCommands

    return ScreenCommands()


def _usable(settings: Settings) -> tuple[Settings, Path]:
    """Return a valid inventory and its settings. The user may have chosen another one."""
    while True:
        try:
            path = settings.engine_inventory()
            _check_before_start(path)
        except (NoInventoryError, WrongInventoryError) as failure:
            settings = _instead(settings, failure)
        else:
            return settings, path


def _instead(settings: Settings, failure: NoInventoryError | WrongInventoryError) -> Settings:
    """Show the problem, and return the settings to try next.

    Raises:
        NoInventoryError, WrongInventoryError: the user quits; the error is printed again and stays in the terminal.
    """
    from plasmatui.ui.start import prepare_environment

    prepare_environment()
    from plasmatui.ui.welcome import Wish, welcome

    wish = welcome(_trouble(failure), theme=settings.theme or "", ascii_only=settings.ascii, mouse=settings.mouse)
    if wish is Wish.LEAVE:
        raise failure
    if wish is Wish.SETUP:
        return _set_up(settings)
    return dataclasses.replace(settings, inventory=None, sim=SIM_NODES) if wish is Wish.SIM else settings


def _set_up(settings: Settings) -> Settings:
    from plasmatui.cli.engine_link import require_writable
    from plasmatui.cli.images.images import SOURCE_VARIABLE
    from plasmatui.cli.setup.questions import Answers, Questions
    from plasmatui.cli.setup.steps import set_up

    require_writable(settings)
    questions = Questions()
    settings, _ = set_up(settings, Answers(installer=os.environ.get(SOURCE_VARIABLE)), questions)
    questions.pause()
    return settings


def _trouble(failure: NoInventoryError | WrongInventoryError) -> Trouble:
    from plasmatui.ui.welcome import Trouble

    if isinstance(failure, NoInventoryError):
        first, *rest = failure.message.splitlines()
        return Trouble("There is no rack to show yet", (first, *rest), failure.starter)
    if failure.importable:
        return Trouble("There is no rack to show: the file is not an inventory", (failure.importable,))
    errors = [each for each in failure.diagnostics if each.severity == "error"]
    count = "an error" if len(errors) == 1 else f"{len(errors)} errors"
    lines = [line for diagnostic in failure.diagnostics for line in (*_excerpt(diagnostic), "")]
    return Trouble(f"There is no rack to show: the inventory has {count}", tuple(lines[:-1]))


def _excerpt(diagnostic: Diagnostic) -> list[str]:
    """Return an error with its location, and the line of the file with a mark below it. Lines that may contain a
    secret are left out."""
    place = diagnostic.place
    lines = [str(diagnostic)]
    if _SECRET.search(diagnostic.message):
        return lines
    try:
        with open(place.file, encoding="utf-8") as file:
            text = next((line for number, line in enumerate(file, 1) if number == place.line), "").rstrip("\n")
    except (OSError, UnicodeDecodeError):
        return lines
    if text and not _SECRET.search(text) and len(text) < 200:
        lines += [f"{place.line:>6} | {text}", f"{'':>6} | {' ' * (place.column - 1)}^"]
    return lines


def _tour(path: Path, settings: Settings) -> tuple[str, ...]:
    """Return the machines for the introduction on a new simulated rack. Old racks and read-only screens have none."""
    if settings.sim is None or settings.read_only:
        return ()
    from plasmatui.cli.rack.control import tell

    try:
        return tuple(tell(path.parent, ("opening",))[0].split())
    except Failure:  # a rack of another version: it has none
        return ()


def _command(path: Path, settings: Settings) -> tuple[str, ...]:
    """Return the beginning of a command line for this rack that works in any directory."""
    if settings.sim is not None:
        return ("plasmatui", "--sim", str(settings.sim))
    return ("plasmatui",) if path in found_everywhere() else ("plasmatui", "-i", str(settings.remote or path))


def _check_before_start(path: Path) -> None:
    """Report an invalid inventory before the screen is drawn. A running engine already has a valid one."""
    from plasmatui.paths import engine_paths

    paths = engine_paths(path)
    if not any(socket.exists() for socket in (paths.socket, paths.state_socket, paths.shared)):
        refuse_wrong_inventory(path)


def _connector(path: Path, settings: Settings) -> Connect:
    """Return the function that connects to a simulated rack's engine, which stops when no client is connected."""
    from plasmatui.client import connect as connect_only
    from plasmatui.client import connect_or_start
    from plasmatui.paths import engine_paths

    async def connect(start: bool) -> Engine:
        if start:
            return await connect_or_start(path, kind="tui", read_only=settings.read_only, idle=settings.engine_idle)
        return await connect_only(engine_paths(path), kind="tui", read_only=settings.read_only)

    return connect
