"""The step of `plasmatui setup` that offers nix and nixos-anywhere, and downloads them."""

from __future__ import annotations

import os
import shlex
import subprocess

from plasmatui.cli.output import clean, note
from plasmatui.cli.setup.questions import Answers, Questions
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.loader import load
from plasmatui.paths import make_private
from plasmatui.setup.files import Files
from plasmatui.setup.missing import find_missing
from plasmatui.setup.nix import NixPlan, advice, plan_nix, profile, tools_directory, with_nix_group
from plasmatui.setup.relocation import in_home


def offer_nix(inventory: Inventory, answers: Answers, questions: Questions) -> NixPlan | None:
    """Return the plan if the user wants it. A script gets nix only with `--nix`."""
    gets_nixos = any(not inventory.installer_of(name) for name in inventory.nodes)
    if not (answers.nix or (answers.nix is None and questions.interactive and gets_nixos)):
        return None
    plan = plan_nix(inventory)
    if plan is None or answers.nix:
        return plan
    note(f"To install NixOS on a machine, this host needs {' and '.join(plan.programs)}. Machines boot without them.")
    return plan if questions.confirm("Install them here?", default=True) else None


def finish_nix(plan: NixPlan | None, files: Files, answers: Answers) -> bool:
    """Run the plan's downloads after root's part. Return False if programs were wanted and are still missing."""
    complete = plan is None or all(map(_download, plan.downloads))
    if os.path.isdir(tools_directory()) and not files.has_setting("tools"):
        files.add_settings({"tools": in_home(tools_directory())})
        note(clean(f"added tools: {tools_directory()}"))
    if not complete:
        note("Machines can boot, but NixOS cannot be installed yet. To try again: plasmatui setup --nix")
    elif answers.nix and (missing := find_missing(load(files.inventory)).programs):
        note("\n".join(map(advice, missing)))
        return False
    return complete


def _download(argv: tuple[str, ...]) -> bool:
    """Run nix, which shows its own progress."""
    make_private(profile().parent)
    note(clean(f"running {shlex.join(argv)}"))
    try:
        return subprocess.run(with_nix_group(argv), check=False).returncode == 0
    except OSError as error:
        note(clean(f"{error.filename}: {error.strerror}"))
        return False
