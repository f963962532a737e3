"""The Consoles view: 1 to 9 consoles side by side, with pages for more nodes. The user can type on one or on all."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from textual import events
from textual.app import ComposeResult
from textual.containers import Container

from plasmatui.model.words import Power
from plasmatui.report.lines import TextPart
from plasmatui.ui.console.tile import Tile
from plasmatui.ui.console.writer import COMMANDS, Writer
from plasmatui.ui.nodes.columns import natural
from plasmatui.ui.prompt import PromptUse
from plasmatui.ui.screens.base import View
from plasmatui.ui.screens.messages import (
    PromptRequested,
    ReopenRequested,
    ViewRequested,
)
from plasmatui.ui.state.store import Dirt, Topic
from plasmatui.ui.terminal.keyboard import bytes_of
from plasmatui.ui.widgets.console import ConsoleView

LAYOUTS = (1, 2, 4, 6, 9)


class ConsolesView(View):
    """See the module. The consoles of hidden tiles are closed."""

    SCOPE = "consoles"

    def __init__(self, *, id: str | None = None) -> None:  # noqa: A002 - Textual's word
        super().__init__(id=id)
        self.layout_size = 4
        self.zoomed = self._empty = False
        self.first = 0
        self.focused_tile = 0
        self._picked: tuple[str, ...] = ()
        self._widened = False
        self._off: frozenset[str] = frozenset()
        """Machines that were off when the view was opened. They come last, and keep their places when they start."""
        self.writer = Writer(self)
        self._came = asyncio.Event()

    def compose(self) -> ComposeResult:
        if self.context.tiles in LAYOUTS:
            self.layout_size = self.context.tiles
        self.tiles = [Tile() for _ in range(LAYOUTS[-1])]
        yield Container(*(tile.console for tile in self.tiles), id="tiles")

    def names(self) -> tuple[str, ...]:
        """Return all nodes of the view: the chosen ones, else the marked ones, else all in grid order, but those that
        are off last."""
        store = self.context.store
        chosen = self._chosen()
        names = chosen or sorted(self._all_nodes(), key=self._off.__contains__)
        return tuple(name for name in names if name in store.nodes)

    def _chosen(self) -> tuple[str, ...]:
        if self._widened:
            return ()
        return self._picked or (self.context.targets() if self.context.marks else ())

    def _all_nodes(self) -> Sequence[str]:
        """The filters of view 1 do not apply here."""
        order, nodes = self.context.order, self.context.store.nodes
        return order if len(order) == len(nodes) else sorted(nodes, key=natural)

    @property
    def shows_cursor(self) -> bool:
        return self.tile.node == self.context.current

    @property
    def footer(self) -> str:
        return "writing" if self.tile.console.writing else self.SCOPE

    @property
    def size_now(self) -> int:
        return 1 if self.zoomed else self.layout_size

    def place(self) -> str:
        return f"console {self.tile.node}" if self.tile.node else self.SCOPE

    @property
    def tile(self) -> Tile:
        """Return the tile with the focus."""
        return self.tiles[self.focused_tile]

    def begin_at_cursor(self) -> None:
        """Show the marked nodes, else all from the cursor on."""
        self._picked, self._widened = (), False
        self._turn_to_cursor()
        self._arrange_in_sight()

    def _turn_to_cursor(self) -> None:
        context = self.context
        self._off = frozenset(n for n in context.store.nodes if context.store.state(n).power.value is Power.OFF)
        names = self.names()
        place = names.index(context.current) if context.current in names else 0
        running = len(names) - len(self._off.intersection(names))
        self.first = max(0, min(place, (running if place < running else len(names)) - self.layout_size))
        self.focused_tile = place - self.first

    def widen(self) -> None:
        if not self._chosen():
            return
        self._widened = True
        self.layout_size = max(self.layout_size, LAYOUTS[2])
        self._turn_to_cursor()
        self._arrange_in_sight()

    def _arrange_in_sight(self) -> None:
        self.zoomed = False
        if self._shown:
            self._arrange()

    def pick(self, names: tuple[str, ...]) -> None:
        """Show these nodes. Without any, show the marked ones or those around the cursor."""
        self._picked, self._widened = names, False
        self.zoomed = False
        everything = self.names()
        self.layout_size = next((n for n in LAYOUTS if n >= len(everything)), 9) if names or self.context.marks else 1
        place = everything.index(self.context.current) if self.context.current in everything else 0
        self.first = place - place % self.size_now
        self.focused_tile = place - self.first
        if names:
            self.select(everything[place] if everything else "")
        if self._shown:
            self._arrange()

    def go_to(self, node: str) -> None:
        """Focus a node's tile. If it has none, show only this node."""
        for place, tile in enumerate(self.tiles):
            if tile.node == node:
                self.action_focus_tile(place - self.focused_tile)
                return
        self.pick((node,))

    # In sight

    async def come_to_front(self) -> None:
        """Wait until the screen shows this view."""
        if not self.is_in_sight:
            self._came.clear()
            self.request(ViewRequested("consoles"))
            await self._came.wait()

    def shown(self) -> None:
        names, place = self.names(), self.first + self.focused_tile
        if names[place : place + 1] != (self.context.current,):  # the cursor has moved in another view
            self._picked = self._picked if self.context.current in self._picked else ()
            self.zoomed = False
            self._turn_to_cursor()
        super().shown()
        self._came.set()
        self._arrange()

    def hidden(self) -> None:
        super().hidden()
        self.writer.check()
        for tile in self.tiles:
            tile.use(None)

    def thawed(self) -> None:
        super().thawed()
        for tile in self.tiles:
            tile.thaw()

    def on_mount(self) -> None:
        self.set_interval(1.0, self._tick, name="console-tries")

    def _tick(self) -> None:
        """Update the seconds until the next try."""
        if self._shown and not self.context.frozen:
            for tile in self.tiles:
                tile.retitle()
        self.make_room()

    def make_room(self) -> None:
        """Give the whole view, without a frame, to the one console that is typed on if it does not fit. Other tiles
        only yield to a menu or an editor."""
        area, console = self.query_one("#tiles"), self.tile.console
        is_cut = console.size.width < console.vt.cols or console.size.height < console.vt.rows
        if sum(tile.console.writing for tile in self.tiles) != 1:
            area.remove_class("alone")
        elif is_cut and (self.tiles[1].node is None or console.vt.full_screen):
            area.add_class("alone")

    def update_view(self, dirt: Dirt) -> None:
        if Topic.NODES in dirt.topics:
            self.begin_at_cursor() if self._empty else self._keep_cursor()  # the engine has started
        for tile in self.tiles:
            if tile.node in dirt.names:
                tile.retitle()
        self.writer.check()

    def _keep_cursor(self) -> None:
        """Nodes have come or gone. That moves the tiles, and not the selection."""
        names, place = self.names(), self.first + self.focused_tile
        if names[place : place + 1] != (self.context.current,):
            self._turn_to_cursor()
        self._arrange(selects=False)

    def focus_view(self) -> None:
        self.tile.console.focus()

    def on_resize(self, event: events.Resize) -> None:
        self.query_one("#tiles").set_class(event.size.width < 120, "narrow")

    def _arrange(self, *, selects: bool = True) -> None:
        """Assign a node to each tile. Hide and close the others."""
        names, size = self.names(), self.size_now
        if self.first >= len(names):
            self.first = max(0, (len(names) - 1) // size * size)
        page, self._empty = names[self.first : self.first + size], not names
        self.focused_tile = max(0, min(self.focused_tile, len(page) - 1))
        area = self.query_one("#tiles")
        for layout in LAYOUTS:
            area.set_class(layout == size, f"t{layout}")
        for place, tile in enumerate(self.tiles):
            tile.console.set_class(place >= len(page), "gone")
            tile.use(page[place] if place < len(page) else None)
        self._point(selects=selects)
        if self._shown:
            self.focus_view()
        self.refresh_bars()

    def _point(self, *, selects: bool = True) -> None:
        """Mark the tile that receives the keys, not only by colour."""
        several = self.tiles[1].node is not None
        for place, tile in enumerate(self.tiles):
            if tile.here != (several and place == self.focused_tile):
                tile.here = not tile.here
                tile.retitle()
        if selects and self._shown and self.tile.node and not self.context.marks:
            self.select(self.tile.node)

    def crumbs(self) -> list[TextPart]:
        names = self.names()
        last = min(self.first + self.size_now, len(names))
        parts: list[TextPart] = [(f" consoles {self.first + 1 if names else 0}-{last} of {len(names)}", "bold")]
        wide = self.app.size.width >= 100
        if wide or not self.tile.console.writing:
            parts.append((f"  {self.size_now} tile{'s' * (self.size_now > 1)}", "role-muted"))
        if wide and self._off and not self._chosen():
            parts.append((", running first", "role-muted"))
        if wide and len(names) > self.size_now:
            parts += [
                (f"  {self.context.keymap.first('consoles.next_page')}", "bold role-busy"),
                (" next page", "role-muted"),
            ]
        if self._chosen() and len(names) < len(self.context.store.nodes) and not self.tile.console.writing:
            which = "  selected nodes only" if self._picked else "  marked nodes only"
            parts += [(which, "role-mark"), ("  esc", "bold role-busy"), (" all", "")]
        if self.tile.pattern:
            parts.append((f"  /{self.tile.pattern}", "role-busy"))
            parts.append((f"  hit {self.tile.console.hit_text}", "role-mark"))
        if self.tile.searched:
            parts.append((f"  searched {self.tile.searched}", "role-muted"))
        return parts + self.writer.parts()

    def back(self) -> bool:
        if self.tile.pattern:
            self.tile.search("")
        elif not self.tile.console.following:
            self.tile.console.action_follow()
        elif self.zoomed:
            self.zoom(False)
        else:
            return False
        return True

    def zoom(self, on: bool) -> None:
        if on == self.zoomed or not self.tile.node:
            return
        name = self.tile.node
        self.zoomed = on
        place = self.names().index(name)
        self.first = place - place % self.size_now
        self.focused_tile = place - self.first
        self._arrange()

    # Actions

    def action_layout(self) -> None:
        name = self.tile.node
        self.zoomed = False
        self.layout_size = LAYOUTS[(LAYOUTS.index(self.layout_size) + 1) % len(LAYOUTS)]
        self.context.tiles = self.layout_size
        names = self.names()
        place = names.index(name) if name in names else 0
        self.first = place - place % self.layout_size
        self.focused_tile = place - self.first
        self._arrange()

    def action_zoom_tile(self) -> None:
        self.zoom(not self.zoomed)

    def action_focus_tile(self, step: int) -> None:
        count = sum(tile.node is not None for tile in self.tiles)
        if count:
            self.focused_tile = (self.focused_tile + step) % count
            self._point()
            self.focus_view()
            self.refresh_bars()

    def action_pan(self, direction: int) -> None:
        if not self.tile.console.pan(direction):
            self.tell("nothing to pan to: long lines are wrapped")

    def action_page(self, step: int) -> None:
        names, size = self.names(), self.size_now
        first = max(0, self.first + step * size)
        if first != self.first and first < len(names):
            self.first, self.focused_tile = first, 0
            self._arrange()

    def action_search(self) -> None:
        tile = self.tile

        def accept(text: str) -> str:
            tile.search(text, self.refresh_bars)
            return ""

        def undo() -> None:
            tile.search("")

        self.request(PromptRequested(PromptUse("/", accept, cancel=undo)))

    def action_hit(self, step: int) -> None:
        if not self.tile.console.search_next(step):
            self.tell("nothing to search for; / starts a search", "warning")
        self.refresh_bars()

    def action_copy(self) -> None:
        from plasmatui.ui.dialogs.menu import MenuDialog, MenuItem

        console = self.tile.console
        texts = {"the visible lines": console.visible_text().strip("\n"), "all lines": console.all_text().lstrip("\n")}
        items = [MenuItem(key, key, f"{len(text.splitlines())} lines") for key, text in texts.items()]

        def chosen(key: str | None) -> None:
            if key:
                self.copy(texts[key])

        if self.tile.node:
            self.app.push_screen(MenuDialog(f"Copy from the console of {self.tile.node}", items), chosen)

    def action_save(self) -> None:
        if self.tile.node:
            self.spawn(self.tile.save(self.tell), f"save {self.tile.node}")

    def action_reopen(self) -> None:
        if self.tile.node:
            self.request(ReopenRequested(self.tile.node))

    def action_write(self) -> None:
        self.writer.take()

    def press_writing(self, key: str) -> bool:
        if key not in COMMANDS:
            self.writer.leave()
            return False
        self.writer.command(COMMANDS[key])
        return True

    def action_write_all(self) -> None:
        self.writer.take_all()

    def action_prefix(self) -> None:
        self.writer.arm()

    async def on_key(self, event: events.Key) -> None:
        """Treat the key after the prefix as a command even if the user is not typing on a console."""
        if self.writer.armed and not self.tile.console.writing:
            event.stop()
            event.prevent_default()
            self.writer.feed(bytes_of(event))

    def on_descendant_focus(self, event: events.DescendantFocus) -> None:
        for place, tile in enumerate(self.tiles):
            if tile.console is event.widget is self.screen.focused and place != self.focused_tile:
                self.focused_tile = place
                self._point()
                self.writer.check()
                self.refresh_bars()

    def on_console_view_console_input(self, event: ConsoleView.ConsoleInput) -> None:
        event.stop()
        self.writer.key(event)
