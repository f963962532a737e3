"""Typing on a console, or on all visible ones after a question: write permission, prefix key, pastes."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterable
from dataclasses import replace
from time import monotonic
from typing import TYPE_CHECKING, Protocol, cast

from textual import events
from textual.app import App
from textual.screen import Screen
from textual.worker import Worker

from plasmatui.client import EngineError, EngineUnreachableError
from plasmatui.client.console_keys import Command, PrefixParser
from plasmatui.inventory.ranges import fold
from plasmatui.model import wire
from plasmatui.model.words import ConsoleStatus
from plasmatui.report.lines import TextPart
from plasmatui.text import clean_line, decode
from plasmatui.ui.commands.actions import ACTIONS, BY_ID, OTHER_BACKSPACE, PREFIX, STOP_TYPING, TYPING
from plasmatui.ui.commands.key_pause import PAUSE, KeyPause
from plasmatui.ui.console.typing_stopped import Stop, Stopped, characters
from plasmatui.ui.context import Context
from plasmatui.ui.dialogs.base import ConfirmDialog
from plasmatui.ui.nodes.detail_lines import console_text
from plasmatui.ui.screens.toasts_and_workers import Work
from plasmatui.ui.terminal.typeahead import TypeAheadApp, Typed, length
from plasmatui.ui.widgets.console import ConsoleView

if TYPE_CHECKING:
    from plasmatui.ui.console.tile import Tile

PREFIX_BYTE = b"\x05"
HELP = "   ".join(f"{action.keys[0]} {action.footer}" for action in ACTIONS if action.scope == "writing")
COMMANDS = {BY_ID[f"writing.{command}"].keys[0]: command for command in Command}
"""The keys after the prefix."""

_SHUT = (ConsoleStatus.CLOSED, ConsoleStatus.WAITING, ConsoleStatus.HELD, ConsoleStatus.UNAVAILABLE)


class Tiles(Protocol):
    """What the writer needs of the view of the consoles."""

    tiles: list[Tile]

    @property
    def tile(self) -> Tile: ...
    @property
    def app(self) -> App[object]: ...
    @property
    def screen(self) -> Screen[object]: ...
    @property
    def context(self) -> Context: ...
    @property
    def is_in_sight(self) -> bool: ...
    def tell(self, text: str, severity: str = "information") -> None: ...
    def spawn(self, coroutine: Work, name: str) -> Worker[None]: ...
    def refresh_bars(self) -> None: ...
    def make_room(self) -> None: ...
    def go_to(self, node: str) -> None: ...
    def action_reopen(self) -> None: ...
    def action_search(self) -> None: ...
    def action_save(self) -> None: ...
    async def come_to_front(self) -> None: ...


class Writer:
    """The write permission of this screen.

    If the user types on several consoles, typing ends for all of them when it ends for one.
    """

    def __init__(self, view: Tiles) -> None:
        self._view = view
        self._tile: Tile | None = None
        self._node = ""
        self._all: tuple[tuple[Tile, str], ...] = ()
        self._queue: asyncio.Queue[bytes | Command] | None = None
        self._early: list[Typed] = []
        self._welcome: wire.Welcome | None = None
        self._question: Screen[object] | None = None
        self._stopped: Stopped | None = None
        self._last = 0.0
        self._prefix = PrefixParser(COMMANDS)

    @property
    def armed(self) -> bool:
        """Return whether the next key may be a command."""
        return self._prefix.armed

    @property
    def _app(self) -> TypeAheadApp:
        return cast(TypeAheadApp, self._view.app)

    def parts(self) -> list[TextPart]:
        """Return the text for the second line."""
        parts: list[TextPart] = []
        if self._tile is not None:
            parts += [
                (f"  {TYPING} ON {fold(node for _, node in self._all)} ", "reverse role-write"),
                (f"  {STOP_TYPING}", "bold role-write"),
            ]
        if self.armed:
            parts.append((f"  {PREFIX}: {HELP}", "role-busy"))
        elif self._tile is not None:
            parts.append((f"  {OTHER_BACKSPACE}", "role-muted"))
        return parts

    # Beginning

    def take(self) -> None:
        """Request write permission for the focused tile from the engine."""
        node = self._view.tile.node
        if node is not None and self._may(node):
            self._wait((node,))

    def take_all(self) -> None:
        """Ask whether to type on all visible consoles, and request write permission for them."""
        here = self._view.tile.node
        nodes = tuple(tile.node for tile in self._view.tiles if tile.node is not None)
        if here is None or not self._may(here):
            return
        if len(nodes) < 2:
            self._view.tell("only one console is shown. Press t to show more, or i to type on this one", "warning")
            return

        def answered(yes: bool | None) -> None:
            if yes:
                self._wait((here, *(node for node in nodes if node != here)))

        states = [self._view.context.store.state(node) for node in nodes]
        lines = [f"{state.name:<16} power {state.power.value}  {console_text(state)}" for state in states]
        lines += ["", f"Every key will go to all {len(nodes)} machines. If one console closes, typing stops on all."]
        self._view.app.push_screen(ConfirmDialog(f"Type on {len(nodes)} consoles", lines, level=2), answered)

    def _may(self, node: str) -> bool:
        """Return whether this screen may type now. If not, show the reason."""
        context = self._view.context
        if context.read_only:
            self._view.tell("read-only: this screen may not write to consoles", "warning")
        elif not context.store.link.online:
            self._stop(Stop(node, "The engine is not connected."))
        elif reason := context.disabled(BY_ID["consoles.write"]):
            self._view.tell(reason, "warning")
        else:
            return True
        return False

    def _wait(self, nodes: tuple[str, ...]) -> None:
        """Drop keys that arrive together with `i`. They were meant for something else, such as the next pane of
        tmux."""
        in_text = monotonic() - self._view.context.strayed < PAUSE
        dropped = 0

        def drop(event: Typed) -> bool:
            nonlocal dropped
            dropped += length(event)
            pause.key()
            return True

        def paused() -> None:
            if dropped:
                then = f"Press i to type on {nodes[0]}." if in_text else f"You can type on {fold(nodes)} now."
                self._view.tell(f"Dropped the input right after i: {characters(dropped)}. {then}", "warning")
            if dropped and in_text:
                self._app.grab = None
            else:
                self._early = []
                self._app.grab = self._keep
                self._view.spawn(self._take(nodes, steal=False), f"type on {nodes[0]}")

        self._app.grab = drop
        pause = KeyPause(self._app, paused)

    def _keep(self, event: Typed) -> bool:
        self._early.append(event)
        return True

    async def _take(self, nodes: tuple[str, ...], *, steal: bool) -> None:
        """Request write permission. Keys typed before the answer are kept for the machines."""
        taken: list[str] = []
        several = len(nodes) > 1
        for node in nodes:
            try:
                await self._view.context.link.ask(wire.ConsolePen(node, take=True, steal=steal))
                taken.append(node)
            except EngineError as error:
                held = error.problem.id == "pen-held"
                why = (self._holder(node) if held else "") or error.problem.message
                again = "" if several else "take over" if held else "try again"
                self._stop(Stop(node, f"{node}: {why}" if several else why, again, steal=held, asked=held))
                break
            except EngineUnreachableError:
                self._stop(Stop(node, "The engine is not connected."))
                return
        tiles = {tile.node: tile for tile in self._view.tiles}
        if len(taken) == len(nodes):
            if self._view.is_in_sight and self._view.tile.node == nodes[0] and tiles.keys() >= set(nodes):
                self._begin(tuple((tiles[node], node) for node in nodes))
                return
            self._stop(Stop(nodes[0], "Another view opened."))
        await self._stop_typing(taken)

    async def _stop_typing(self, nodes: Iterable[str]) -> None:
        for node in nodes:
            with contextlib.suppress(EngineError, EngineUnreachableError):  # closed or taken over meanwhile
                await self._view.context.link.ask(wire.ConsolePen(node, take=False))

    def _begin(self, places: tuple[tuple[Tile, str], ...]) -> None:
        self._all = places
        self._tile, self._node = tile, node = places[0]
        self._welcome = self._view.context.store.welcome
        self._question = None
        self._queue = asyncio.Queue()
        for each, _ in places:
            each.console.writing = True
            each.retitle()
        self._view.make_room()
        tile.console.focus()
        self._app.grab = self._astray
        for event in self._early:
            if isinstance(event, events.Key):
                tile.console.on_key(event)
            else:
                tile.console.on_paste(event)
        self._view.spawn(self._send(tuple(node for _, node in places), self._queue), f"write {node}")
        self._view.refresh_bars()

    # Ending

    def leave(self) -> None:
        """End typing, as the user asked."""
        if self._tile is not None:
            self._app.grab = None
            self._put_down()

    def _put_down(self) -> None:
        tile, self._tile = self._tile, None
        self._prefix = PrefixParser(COMMANDS)
        if tile is None:
            return
        if self._queue is not None:
            self._queue.put_nowait(Command.LEAVE)
            self._queue = None
        for each, _ in self._all:
            each.console.writing = False
            each.retitle()
        self._all = ()
        self._view.make_room()
        self._view.refresh_bars()

    def check(self) -> None:
        """End typing if it cannot continue, without the user's request."""
        if self._tile is not None and (stop := self._obstacle()) is not None:
            self._stop(stop)

    def _obstacle(self) -> Stop | None:
        """Return what prevents typing, None if nothing does."""
        for tile, node in self._all:
            stop = self._obstacle_at(tile, node)
            if stop is not None and len(self._all) == 1:
                return stop
            if stop is not None:
                why = stop.why if node in stop.why else f"{node}: {stop.why}"
                return replace(stop, why=f"{why} Typing has stopped on all consoles.", again="", steal=False)
        return None

    def _obstacle_at(self, tile: Tile, node: str) -> Stop | None:
        store, screen = self._view.context.store, self._app.screen
        if not store.link.online or store.welcome is not self._welcome:
            return Stop(node, "The connection to the engine was lost.")
        if node not in store.nodes:
            return Stop(node, f"{node} is no longer in the inventory.", again="")
        if holder := self._holder(node):
            return Stop(node, holder, "take over", steal=True)
        console = store.state(node).console
        if console.status in _SHUT:
            return Stop(node, f"The console of {node} closed: {console.message or console.status}")
        if not self._view.is_in_sight or tile.node != node:
            return Stop(node, "Another view opened.")
        if self._view.tile is not self._tile and self._view.tile.node is not None:
            return Stop(self._view.tile.node, f"You left {self._node} for {self._view.tile.node}.", "type here")
        if screen is not self._view.screen and screen is not self._question:
            return Stop(node, "A dialog opened.", read="go to it")
        return None

    def _holder(self, node: str) -> str:
        """Return a sentence that names another client with write permission, "" if there is none."""
        store = self._view.context.store
        pen = store.state(node).console.pen
        if pen is None or store.welcome is None or pen.client == store.welcome.client:
            return ""
        return f"{pen.user} ({pen.terminal}) has write access."

    def _stop(self, stop: Stop) -> None:
        """Ignore keys until the user says whether to continue."""
        while len(self._all) > 1 and self._queue is not None and not self._queue.empty():
            self._queue.get_nowait()  # the text would reach only some machines
        self._put_down()
        if self._stopped is not None:
            self._stopped.close()
        self._stopped = Stopped(self._app, stop, self._view.tile.console, self._last, self._chosen)

    def _chosen(self, stop: Stop, again: bool) -> None:
        self._stopped = None
        if again:
            self._early = []
            self._app.grab = self._keep
            self._view.spawn(self._go_back(stop), f"type on {stop.node}")

    async def _go_back(self, stop: Stop) -> None:
        """Continue typing. Show the same consoles first."""
        while self._app.screen is not self._view.screen:
            await self._app.screen.dismiss(None)
        await self._view.come_to_front()
        self._view.go_to(stop.node)
        await self._take((stop.node,), steal=stop.steal)

    async def _send(self, nodes: tuple[str, ...], queue: asyncio.Queue[bytes | Command]) -> None:
        """Send keys and breaks in order, which SysRq depends on. Keys typed while sending are sent together. `LEAVE`
        ends typing and releases the permission."""
        link = self._view.context.link
        try:
            item = None
            while item is not Command.LEAVE:
                item, data = await queue.get(), bytearray()
                while isinstance(item, bytes):
                    data += item
                    item = None if queue.empty() else queue.get_nowait()
                for node in nodes if data else ():
                    await link.ask(wire.ConsoleWrite(node, bytes(data)))
                if item is Command.BREAK:
                    await self._break(nodes)
            await self._stop_typing(nodes)
        except (EngineError, EngineUnreachableError) as error:
            if nodes[1:]:
                self._view.spawn(self._stop_typing(nodes), "stop typing")
            if self._queue is not queue:
                return  # typing has ended, and the user knows why
            assert self._tile is not None
            why = error.problem.message if isinstance(error, EngineError) else "The connection to the engine was lost."
            self._stop(self._obstacle() or Stop(nodes[0], why, again="" if nodes[1:] else "type again"))

    # Keys

    def _astray(self, event: Typed) -> bool:
        """Return whether a key would reach something other than the console. It is then dropped."""
        self._last = monotonic()
        self.check()
        return self._stopped is not None and self._stopped.typed(event)

    def key(self, event: ConsoleView.ConsoleInput) -> None:
        """Handle a key or a paste while typing."""
        if self._tile is None or event.console is not self._tile.console:
            return
        if event.pasted:
            self._paste(event.data)
        else:
            self.feed(event.data)

    def feed(self, data: bytes) -> None:
        """Obey the commands among typed bytes. Send the rest, if the user types on a console."""
        was_armed = self.armed
        for item in self._prefix.feed(data):
            if isinstance(item, Command):
                self.command(item)
            elif self._queue is not None:
                self._queue.put_nowait(item)
        if self.armed != was_armed:
            self._view.refresh_bars()

    def arm(self) -> None:
        """Handle the prefix key."""
        self.feed(PREFIX_BYTE)

    def command(self, command: Command) -> None:
        """Obey a command that was typed after the prefix, or clicked."""
        self._prefix = PrefixParser(COMMANDS)
        if command is Command.LEAVE:
            self.leave()
        elif command is Command.LITERAL and self._queue is not None:
            self._queue.put_nowait(PREFIX_BYTE)
        elif command is Command.BREAK and self._queue is not None:
            self._queue.put_nowait(command)
        elif command is Command.REOPEN and not self._view.context.disabled(BY_ID["consoles.reopen"]):
            self._view.action_reopen()
            self._question = self._app.screen
        elif command is Command.SEARCH:
            self.leave()
            self._view.action_search()
        elif command is Command.SAVE:
            self._view.action_save()
        elif command is Command.HELP:
            self._view.tell(f"{PREFIX}: {HELP}")
        self._view.refresh_bars()

    async def _break(self, nodes: tuple[str, ...]) -> None:
        try:
            for node in nodes:
                await self._view.context.link.ask(wire.ConsoleBreak(node))
        except EngineError as error:  # typing goes on if the line has no break
            self._view.tell(error.problem.message, "error")
        else:
            self._view.tell(f"{fold(nodes)}: break sent")

    def _paste(self, pasted: bytes) -> None:
        """Ask before sending a line end. Terminals paste it as CR, LF or both."""
        queue = self._queue
        if queue is None:
            return
        if self.armed:  # ctrl-e was meant for the machine, to paste at the end of the line
            self.command(Command.LITERAL)
        data = pasted.replace(b"\r\n", b"\r").replace(b"\n", b"\r")
        if b"\r" not in data:
            queue.put_nowait(data)
            return

        def answered(yes: bool | None) -> None:
            if yes and self._queue is queue:
                queue.put_nowait(data)

        lines, names = data.splitlines(), fold(node for _, node in self._all)
        count = "1 line" if len(lines) == 1 else f"{len(lines)} lines"
        question = (
            f"{names} will get {count}, {len(data)} bytes. A shell will run each line immediately.",
            "",
            *(clean_line(decode(line)) for line in lines[:8]),
        )
        self._view.app.push_screen(ConfirmDialog(f"Paste into {names}", question, level=1), answered)
        self._question = self._app.screen
