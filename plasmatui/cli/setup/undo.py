"""`plasmatui setup undo`."""

from __future__ import annotations

import shutil
from dataclasses import replace
from pathlib import Path

from plasmatui.cli.failure import DONE, FAILED
from plasmatui.cli.output import clean, note, result
from plasmatui.cli.settings import Settings
from plasmatui.cli.setup.questions import Questions
from plasmatui.cli.setup.services import run_as_root, show_script, stop_idle_engine
from plasmatui.cli.setup.steps import inventory_place, reported
from plasmatui.inventory import builtin
from plasmatui.inventory.inventory import InventoryError
from plasmatui.inventory.loader import load
from plasmatui.inventory.nodesets import fold
from plasmatui.paths import boot_states, engine_paths, is_there
from plasmatui.pxe.builtin.leases import read_leases
from plasmatui.pxe.builtin.status import Mode, last_status
from plasmatui.setup.files import Files
from plasmatui.setup.nix import profile
from plasmatui.setup.services import MODULE_ENGINE, Services, engine_unit


def undo_setup(settings: Settings, questions: Questions) -> int:
    files = Files(inventory_place(settings))
    with reported():
        units = Services(files.inventory, files.environment)
        record = files.record
        script = units.removal_script(linger=record.linger, opened=record.opened)
        if not (script or record.created or record.added):
            result(clean(f"nothing was set up for {files.inventory}"))
            return DONE
        # Servers that were in the inventory before the set-up keep their images.
        servers = Path(builtin.defaults(files.inventory, "").directory) if record.servers else None
        if script:
            note("As root:\n")
            show_script(script)
        for path in files.to_move_away():
            note(clean(f"move away {path}"))
        for line in () if files.owns(files.inventory) or not is_there(files.inventory) else record.added:
            note(clean(f"remove from {files.inventory}: {line}"))
        if servers is not None:
            note(clean(f"delete {servers}, with the images, leases and logs of the boot servers"))
        if (servers is not None or units.installed()) and (nodes := _nodes_with_our_addresses(files.inventory)):
            note(
                f"\nWarning: this host's DHCP server gives an address to {nodes}. A system that asks for its address "
                "has none after its next reboot. Give it a fixed one first; for a generated flake, run plasmatui "
                "setup flake and plasmatui update."
            )
        if not questions.confirm("Undo the set-up?", default=False):
            return FAILED
        if is_there(files.inventory):
            stop_idle_engine(replace(settings, inventory=files.inventory))
        if script:
            run_as_root(script)
            record.linger, record.opened = False, []
            files.save()
        if servers is not None:
            states = boot_states(files.inventory)
            for each in (servers, *states.parent.glob(f"{states.stem}.*")):  # nothing stays pending
                _delete(each)
        kept = files.take_back()
    result(clean(f"undone{f'; the files are now in {kept}' if kept else ''}"))
    if engine_unit(files.inventory) == MODULE_ENGINE:
        note("Remove services.plasmatui from this host's NixOS configuration, or its engine starts at the next boot.")
    if profile().is_symlink():
        note(clean(f"nix stays installed, with the programs in {profile()}"))
    note(clean(f"the engine's history stays in {engine_paths(files.inventory).state}"))
    return DONE


def _nodes_with_our_addresses(path: Path) -> str:
    """Return the nodes that have a reservation or a lease of the built-in DHCP server, as a set in words."""
    try:
        inventory = load(path)
    except (InventoryError, OSError):
        return ""
    if not inventory.pxe.builtin or last_status(inventory.pxe).mode is not Mode.DHCP:
        return ""
    leased = {lease.mac for lease in read_leases(Path(inventory.pxe.directory))}
    nodes = inventory.nodes.values()
    return fold([node.name for node in nodes if (node.macs and node.provisioning_ip) or leased.intersection(node.macs)])


def _delete(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)
