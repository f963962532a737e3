"""Open a shell on a node with `s`: run ssh in the user's terminal, then return to the screen."""

from __future__ import annotations

import tempfile
from pathlib import Path
from time import monotonic
from typing import TYPE_CHECKING

from msgspec.structs import replace

from plasmatui.client import EngineError, EngineUnreachableError
from plasmatui.model import wire
from plasmatui.text import clean_line
from plasmatui.ui.commands.key_pause import PAUSE, KeyPause
from plasmatui.ui.console.typing_stopped import Stop, Stopped, characters
from plasmatui.ui.context import ContextApp, app_of
from plasmatui.ui.dialogs.menu import MenuDialog, MenuItem
from plasmatui.ui.terminal.programs import run_in_terminal
from plasmatui.ui.terminal.typeahead import Typed, length

if TYPE_CHECKING:
    from plasmatui.ui.screens.host import Host

LOST = 255
"""Exit status of ssh(1) for a failed connection. All others come from the remote shell."""


class Shells:
    """Opens shells for one main screen."""

    def __init__(self, main: Host) -> None:
        self._main = main

    @property
    def _app(self) -> ContextApp:
        return app_of(self._main.app)

    def key(self, node: str, targets: tuple[str, ...]) -> None:
        """Handle the key `s`. Open a shell only if no other key follows at once: text meant for something else, such
        as the next pane of tmux, would run as a command on the node."""
        if node not in self._main.context.store.nodes or not self.allowed():
            return
        dropped = 0

        def drop(event: Typed) -> bool:
            nonlocal dropped
            dropped += length(event)
            pause.key()
            return True

        def paused() -> None:
            self._app.grab = None
            if dropped or in_text:
                told = f" Dropped the input right after it: {characters(dropped)}." if dropped else ""
                self._main.tell(f"No shell was opened, because the s was typed as part of a word.{told}", "warning")
            elif targets and node not in targets:
                self.choose(targets, unmarked=node)
            else:
                self.open(node)

        in_text = monotonic() - self._main.context.strayed < PAUSE
        self._app.grab = drop
        pause = KeyPause(self._app, paused)

    def choose(self, marked: tuple[str, ...], unmarked: str = "") -> None:
        """Ask which node gets the shell. `unmarked`: the one under the cursor."""

        def chosen(node: str | None) -> None:
            if node:
                self.open(node)

        items = [MenuItem(node, node, "marked") for node in marked]
        if unmarked:
            items.append(MenuItem(unmarked, unmarked, "under the cursor, not marked"))
        self._app.push_screen(MenuDialog("Open a shell on which node?", items), chosen)

    def allowed(self) -> bool:
        """Return whether this screen may open shells now. If not, show the reason."""
        context = self._main.context
        reason = ""
        if context.read_only:
            reason = "read-only: started with --read-only"
        elif context.store.past is not None:
            reason = "you are viewing the past; :now returns"
        if reason:
            self._main.tell(f"Shell on the node: {reason}", "warning")
        return not reason

    def open(self, node: str) -> None:
        """Open a shell on a node."""
        self._app.grab = lambda _: True  # typed for the shell that is about to open
        self._main.spawn(self._run(node), f"shell {node}")

    async def ask(self, node: str) -> wire.Shell:
        """Return the command line that opens a shell on a node. Raises as `Link.ask`."""
        reply = await self._main.context.link.ask(wire.AskShell(node))
        assert isinstance(reply, wire.Shell)
        remote = self._main.context.options.remote  # the node's address only has its meaning on the engine's host
        return reply if remote is None else replace(reply, argv=remote.command(reply.argv, "-t"))

    async def _run(self, node: str) -> None:
        why = ""
        try:
            shell = await self.ask(node)
            program, *arguments = shell.argv
            warning = f"warning: {shell.locked}" if shell.locked else ""
            with tempfile.TemporaryDirectory(prefix="plasmatui-") as directory:
                log = Path(directory) / "ssh.log"  # what ssh says would be gone with the terminal
                status = await run_in_terminal(self._app, (program, "-E", str(log), *arguments), warning)
                if status == LOST:
                    said = [line for line in log.read_text("utf-8", "replace").splitlines() if line.strip()]
                    why = clean_line(" ".join(said[-3:]), 400) or "the connection was lost"
        except EngineError as error:
            why = error.problem.message
        except EngineUnreachableError as error:
            why = str(error)
        except OSError as error:
            why = f"ssh cannot be started: {error.strerror or error}"
        if why:
            stop = Stop(node, f"No shell on {node}: {why}", "try again", "go back")
            Stopped(self._app, stop, self._main.view, monotonic(), self._chosen)
        else:
            self._drop_until_pause()

    def _drop_until_pause(self) -> None:
        """Drop keys until the user stops typing. They were meant for the shell."""

        def drop(_: Typed) -> bool:
            pause.key()
            return True

        def paused() -> None:
            self._app.grab = None

        self._app.grab = drop
        pause = KeyPause(self._app, paused)

    def _chosen(self, stop: Stop, again: bool) -> None:
        if again:
            self.open(stop.node)
