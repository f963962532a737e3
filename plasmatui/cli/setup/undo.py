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
from plasmatui.paths import boot_states, engine_paths, is_there
from plasmatui.setup.files import Files
from plasmatui.setup.nix import profile
from plasmatui.setup.services import Services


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
        for path in record.created:
            note(clean(f"move away {path}"))
        for line in () if files.owns(files.inventory) else record.added:
            note(clean(f"remove from {files.inventory}: {line}"))
        if servers is not None:
            note(clean(f"delete {servers}, with the images, leases and logs of the boot servers"))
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
    if profile().is_symlink():
        note(clean(f"nix stays installed, with the programs in {profile()}"))
    note(clean(f"the engine's history stays in {engine_paths(files.inventory).state}"))
    return DONE


def _delete(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)
