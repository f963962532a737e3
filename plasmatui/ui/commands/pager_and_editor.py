"""Keys that open pager and editor."""

from __future__ import annotations

import contextlib
from pathlib import Path
from typing import TYPE_CHECKING

from plasmatui.inventory.inventory import InventoryError
from plasmatui.inventory.text.place import line_of
from plasmatui.ui.context import Context
from plasmatui.ui.dialogs.base import ConfirmDialog
from plasmatui.ui.terminal.external_viewers import Write, editor, open_text, pager, run

if TYPE_CHECKING:
    from plasmatui.ui.screens.host import Host


class Outside:
    """Opens pager and editor from one main screen."""

    def __init__(self, main: Host) -> None:
        self._main = main

    async def page(self, name: str, write: Write) -> None:
        """Show a text in the pager."""
        self._complain(await open_text(self._main.app, pager(), name, write))

    async def edit_text(self, name: str, write: Write) -> None:
        """Open a copy of a text in the editor."""
        self._complain(await open_text(self._main.app, editor(), name, write))

    async def edit(self, path: Path, line: int) -> None:
        """Open a file in the editor. If it is the inventory and it changed, ask whether to load it."""
        if (remote := self._main.context.options.remote) is not None:
            self._complain(remote.needs_files("The editor"))
            return
        before = _stamp(path)
        self._complain(await run(self._main.app, editor(path, line)))
        if path == self._main.context.options.inventory and _stamp(path) != before:
            self._ask_to_reload(path)

    def _complain(self, problem: str) -> None:
        if problem:
            self._main.tell(problem, "warning")

    def _ask_to_reload(self, path: Path) -> None:
        def answered(yes: bool | None) -> None:
            if yes:
                self._main.spawn(self._main.reload(), "reload")

        lines = [f"{path} has changed.", "", "Use it now? Otherwise the engine keeps using the previous version."]
        self._main.app.push_screen(ConfirmDialog("Inventory", lines, 0), answered)


def _stamp(path: Path) -> tuple[int, int] | None:
    try:
        info = path.stat()
    except OSError:
        return None
    return info.st_mtime_ns, info.st_size


def inventory_place(context: Context, node: str) -> tuple[Path, int]:
    """Return the path of the inventory file and the line of a node in it."""
    path = context.options.inventory
    with contextlib.suppress(InventoryError):  # the editor shows what is wrong with it
        return path, line_of(path, node)
    return path, 1
