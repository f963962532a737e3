"""Serve the ISOs of nodes with `boot: cd`. Each is made at its first request, and kept in a directory."""

from __future__ import annotations

import asyncio
import contextlib
import time
from pathlib import Path
from typing import Final

from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response

from plasmatui.base.files import write_atomic
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.machines import BootWay
from plasmatui.pxe.iso import IsoError
from plasmatui.pxe.iso.build import Recipe, build, recipe_for
from plasmatui.pxe.iso.location import iso_path
from plasmatui.pxe.service.error_reporter import Complaints
from plasmatui.pxe.service.files import FileResponse, Images, OpenFile
from plasmatui.pxe.service.inventory_source import InventorySource

ISO_ROUTE: Final = iso_path("{node}")

ONLY_ISOS: Final = "plasmatui.only_isos"
"""Key in the scope of a request that may get nothing but a node's ISO."""

KEEP: Final = 3600.0
"""Seconds for which an ISO is kept. One that is asked for later is made again, with the same bytes."""


class Isos:
    """The ISOs in a directory, which is created when the first one is made."""

    def __init__(self, source: InventorySource, directory: Path, complaints: Complaints) -> None:
        self._source = source
        self._directory = directory
        self._complaints = complaints
        self._building = asyncio.Lock()
        self._recipes: dict[str, tuple[Inventory, Recipe]] = {}

    async def answer(self, request: Request) -> Response | None:
        """Return the ISO, or why it cannot be made. None: the path names no node with `boot: cd`."""
        await self._source.refresh()
        inventory, name = self._source.inventory, request.path_params["node"]
        if name not in inventory.nodes or inventory.boot_way(name) is not BootWay.CD:
            return None
        try:
            file = await self._open(await self._recipe(inventory, name))
        except (IsoError, OSError) as error:
            self._recipes.pop(name, None)
            self._complaints.tell(f"the ISO of {name} cannot be made: {error}")
            return PlainTextResponse(f"{error}\n", 503)
        return FileResponse(file, request.headers, request.scope.get("state", {}).get("wire"), lambda: None)

    async def _recipe(self, inventory: Inventory, name: str) -> Recipe:
        """A BMC sends hundreds of requests for small parts, so iPXE is not inspected for each."""
        known = self._recipes.get(name)
        if known is None or known[0] is not inventory:
            self._recipes = {other: each for other, each in self._recipes.items() if each[0] is inventory}
            known = self._recipes[name] = (
                inventory,
                await asyncio.to_thread(recipe_for, inventory, inventory.nodes[name]),
            )
        return known[1]

    async def _open(self, recipe: Recipe) -> OpenFile:
        name = f"{recipe.digest()}.iso"
        with contextlib.suppress(FileNotFoundError):
            return Images(self._directory).open(name)
        async with self._building:
            if not (self._directory / name).exists():
                await asyncio.to_thread(self._store, name, await build(recipe))
            return Images(self._directory).open(name)

    def _store(self, name: str, content: bytes) -> None:
        self._directory.mkdir(mode=0o700, exist_ok=True)
        for old in self._directory.iterdir():
            if old.stat().st_mtime < time.time() - KEEP:
                old.unlink()
        write_atomic(self._directory / name, content)
