"""Run a real command, show what it prints, and pass on the answers to its questions."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from typing import Final

from textual import events
from textual.widget import Widget

from plasmatui.base.launch import own_command
from plasmatui.model.command import escaped
from plasmatui.ui.console.vt import Vt
from plasmatui.ui.dialogs.base import Dialog
from plasmatui.ui.lines import Line
from plasmatui.ui.options import TuiOptions
from plasmatui.ui.prompt import Prompt, PromptUse
from plasmatui.ui.screens.toasts_and_workers import spawn
from plasmatui.ui.terminal.keyboard import bytes_of
from plasmatui.ui.terminal.pty_process import Child
from plasmatui.ui.terminal.toasts import Notice
from plasmatui.ui.widgets.console import ConsoleView

_BARS: Final = 2
"""Lines of the title and of the keys."""
_KEPT_LINES: Final = 200
_SCROLLING: Final = frozenset(("up", "down", "pageup", "pagedown", "home", "end"))


def argv_of(options: TuiOptions, words: Sequence[str]) -> tuple[str, ...]:
    """Return the command for this screen's rack, with this screen's rights."""
    rack = options.command[1:] or ("-i", options.place)  # by itself, it might find another inventory
    rights = ("--read-only",) if options.read_only else ()
    return own_command("plasmatui", *rack, *rights, *words)


class CommandDialog(Dialog[None]):
    """The output passes through the emulator of the consoles, so no node can send codes to the user's terminal."""

    def __init__(self, words: Sequence[str]) -> None:
        super().__init__(f"plasmatui {escaped(shlex.join(words))}")
        width, height = self.app.size
        self.output = ConsoleView(vt=Vt(width, max(height - _BARS, 2)))
        self._keys = Line()
        self._child = Child(argv_of(self.context.options, words), self.output.feed)
        self._interrupted = False
        self.has_ended = False
        self._is_help = "--help" in words or words[0] == "help"
        self._outcome = ("", "")
        self._hints = Line(id="hints")
        self._prompt = Prompt(self._hints, lambda: self.set_focus(self.output))

    def contents(self) -> Sequence[Widget]:
        return (self.output, self._keys, self._hints, self._prompt)

    def on_mount(self) -> None:
        self.set_focus(self.output)
        self._show_state("Running. Your keys go to the command.", "role-busy", "interrupt")
        spawn(self, self._run(), "command")

    async def _run(self) -> None:
        try:
            status = await self._child.run(self.output.vt.cols, self.output.vt.rows)
        except OSError as error:
            failure = f"Could not start the command: {error.strerror or error}."
        else:
            failure = _failure(status)
        self.has_ended = True
        self._outcome = (failure or "Done.", "role-error" if failure else "role-ok")
        self._show_outcome()
        self.output.catch_up()
        if self._is_help:
            self.output.action_oldest()
        else:
            self._keep_output("error" if failure else "information")

    def _keep_output(self, severity: str) -> None:
        """The list of notices keeps the end of the output, so that esc does not lose it."""
        lines = self.output.all_text().strip("\n").splitlines()[-_KEPT_LINES:]
        self.context.notices.append(Notice(self.context.clock(), severity, "\n".join((self._title, *lines))))

    def _show_outcome(self) -> None:
        text, style = self._outcome
        hits = f"  hit {self.output.hit_text}" if self.output.found.hits else ""
        self._show_state(text + hits, style, "close")

    def _search(self, pattern: str) -> str:
        found = self.output.search(pattern)
        self._show_outcome()
        return "" if found or not pattern else "not found in the output"

    def _show_state(self, text: str, style: str, escape: str) -> None:
        keys = {"pgup": "scroll"}
        if self.has_ended:
            keys["/"] = "search"
            keys[self.context.keymap.first("global.pager")] = "pager"
        keys["esc"] = escape
        named = [part for key, word in keys.items() for part in ((f" {key}", "bold role-busy"), (f" {word} ", ""))]
        self._keys.say([(f" {text}", style)], named)

    async def on_key(self, event: events.Key) -> None:
        if not self.has_ended and event.key != "escape" and event.key not in _SCROLLING:
            event.stop()
            event.prevent_default()
            self.output.action_follow()
            self._child.type(bytes_of(event))

    async def pressed(self, key: str) -> bool:
        """A late answer to a question closes nothing, and so never reaches the screen below."""
        if self.has_ended and key == "/":
            self._prompt.open(PromptUse("/", self._search))
            return True
        if self.has_ended and key in ("n", "N"):
            self.output.search_next(1 if key == "n" else -1)
            self._show_outcome()
            return True
        if key not in ("esc", "q"):
            return False
        if self.has_ended or self._interrupted:
            self.cancel()
        else:
            self._interrupted = True
            self._child.interrupt()
            self._show_state("Interrupt sent.", "role-warning", "kill it and close")
        return True


def _failure(status: int) -> str:
    if status < 0:
        return f"Killed by signal {-status}."
    return f"Finished with exit code {status}." if status else ""
