"""`plasmatui setup flake`: choose the nodes' disks, and generate a flake or take the user's."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Sequence

from plasmatui.cli.engine_link import engine, expect, run_async
from plasmatui.cli.failure import FAILED, USAGE, Failure, code_of_results
from plasmatui.cli.inventories import WrongInventoryError, refuse_wrong_inventory
from plasmatui.cli.output import LiveLine, clean, note, result
from plasmatui.cli.sets import fold, pick
from plasmatui.cli.settings import Settings
from plasmatui.cli.setup.disks import ask_disks
from plasmatui.cli.setup.questions import Questions
from plasmatui.cli.setup.steps import reported
from plasmatui.cli.site.renamed import move_renamed_folders
from plasmatui.client import EngineError
from plasmatui.flake.deployed import was_rendered
from plasmatui.flake.generated import is_generated, place_of
from plasmatui.importing.tools.nixfiles import flake_at
from plasmatui.inventory.inventory import Inventory, InventoryError
from plasmatui.inventory.text.edit import Editor, Value
from plasmatui.model import wire
from plasmatui.pxe.render.files import WriteError
from plasmatui.pxe.render.quoting import RefusedError
from plasmatui.setup.files import Files
from plasmatui.setup.flake import Candidate, DisksError, generate, read_candidates


def set_up_flake(
    settings: Settings,
    node_set: str,
    use: str | None,
    disks: Sequence[str],
    questions: Questions,
    *,
    emergency_access: bool = False,
    new_password: bool = False,
) -> int:
    files = Files(settings.engine_inventory())
    inventory = refuse_wrong_inventory(files.inventory)
    nodes = [name for name in pick(node_set, tuple(inventory.nodes.values())) if not inventory.installer_of(name)]
    if inventory.flake and use is not None and _flake(use) != inventory.flake:
        raise Failure(USAGE, clean(f"the inventory already has the flake {inventory.flake}"), "edit `flake` there")
    flake = inventory.flake or questions.ask("Your own flake, or press enter to generate one", "--use", use, _flake, "")
    # A clone of a flake of 0.5.0 or earlier shows only by its files that it was generated.
    is_clone = inventory.flake_directory == place_of(inventory) and was_rendered(files.flake)
    generated = not flake or is_generated(inventory) or is_clone
    if new_password and not generated:
        raise Failure(
            USAGE, "--new-console-password works only with a generated flake", "set the password in your flake"
        )
    lacking = [name for name in nodes if not inventory.nodes[name].disks]
    if disks and (kept := [name for name in nodes if inventory.nodes[name].disks not in ((), tuple(disks))]):
        note(f"warning: --disk has no effect on {fold(kept)}. To choose other disks, edit `disks` in the inventory.")
    chosen = {name: list(disks) for name in lacking} if disks else _ask_disks(settings, inventory, lacking, questions)
    with reported():
        if chosen:
            editor = Editor(files.inventory)
            fields: dict[str, dict[str, Value]] = {name: {"disks": list(own)} for name, own in chosen.items()}
            editor.fill_nodes(fields)
            editor.edit().apply()
        if generated:
            move_renamed_folders(settings, inventory)
            _generate(files, emergency_access=emergency_access, new_password=new_password)
        if not inventory.flake:
            files.add_settings({"flake": flake or f"./{files.flake.name}"})
    for name, own in chosen.items():
        result(clean(f"{name}: an installation will wipe {', '.join(own)}"))
    result(clean(f"flake: {files.flake if generated else flake}"))
    if not generated:
        note("This flake is your own, so nothing was generated.")
    if left := [name for name in lacking if name not in chosen]:
        note(f"{fold(left)}: no disk is chosen yet")
    return code_of_results(len(left), len(nodes))


def _flake(text: str) -> str:
    if text and not (text := flake_at(os.path.expanduser(text))):
        raise ValueError("expected a directory with a flake.nix, or a reference such as github:OWNER/NAME")
    return text


def _generate(files: Files, *, emergency_access: bool, new_password: bool) -> None:
    try:
        for sentence in generate(files, emergency_access=emergency_access, new_password=new_password):
            note(clean(sentence))
    except InventoryError as error:
        raise WrongInventoryError(error.diagnostics) from None
    except (RefusedError, WriteError) as error:
        raise Failure(FAILED, f"the flake was not written: {error}") from None


def _ask_disks(
    settings: Settings, inventory: Inventory, nodes: Sequence[str], questions: Questions
) -> dict[str, list[str]]:
    chosen = {}
    for node, found in (run_async(_candidates(settings, inventory, nodes)) if nodes else {}).items():
        if isinstance(found, str):
            note(clean(f"{node}: {found}"))
            continue
        chosen[node] = ask_disks(node, found, questions, found if len(found) == 1 else ())
    return chosen


async def _candidates(
    settings: Settings, inventory: Inventory, nodes: Sequence[str]
) -> dict[str, list[Candidate] | str]:
    """Return each node's disks, or why they are not known."""
    line, turns = LiveLine(), asyncio.Semaphore(16)
    async with engine(settings, notices=False) as client:

        async def read(node: str) -> list[Candidate] | str:
            try:
                async with turns:
                    shell = expect(await client.ask(wire.AskShell(node)), wire.Shell)
                    return await read_candidates(shell.argv) or "it has no disk large enough for a system"
            except (EngineError, DisksError) as error:
                if inventory.is_ssh_only(node):
                    return f"its disks cannot be read: {error}. Check `plasmatui ssh {node}`, or name them with --disk"
                return f"its disks cannot be read: {error}. Boot the installer first: plasmatui boot {node}"

        try:
            line.show("reading the disks")
            return dict(zip(nodes, await asyncio.gather(*map(read, nodes)), strict=True))
        finally:
            line.clear()
