"""Let the folders of renamed nodes follow, before a command generates the flake without the engine."""

from __future__ import annotations

from plasmatui.cli.engine_link import engine, expect, run_async
from plasmatui.cli.output import clean, note
from plasmatui.cli.settings import Settings
from plasmatui.flake.deployed import look
from plasmatui.flake.generated import is_generated, place_of
from plasmatui.inventory.inventory import Inventory
from plasmatui.model import wire


def move_renamed_folders(settings: Settings, inventory: Inventory) -> None:
    """Once a folder is generated for the machine that has its name now, nothing shows that it was another one's."""
    if is_generated(inventory) and look(place_of(inventory)).renames(inventory):
        run_async(_reload(settings))


async def _reload(settings: Settings) -> None:
    async with engine(settings, notices=False) as client:
        for sentence in expect(await client.ask(wire.Reload()), wire.Snapshot).files:
            note(clean(sentence))
