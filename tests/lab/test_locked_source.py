"""A locked flake gives what plain nix gave when the plan was made."""

import asyncio
import os
import subprocess
from types import SimpleNamespace

import pytest

from plasmatui.inventory.loader import load
from plasmatui.model.operation import UpdateOrder
from plasmatui.operations.runner.flake_locking import lock_flake_for_order
from tests.lab.test_renew_lock import commit, version_in
from tests.support.realnix import private_nix

pytestmark = [pytest.mark.lab, pytest.mark.needs("nix")]

FLAKE = """{ outputs = { self }: {
  version = builtins.toJSON (removeAttrs self.sourceInfo [ "outPath" "submodules" ]) + toString (self ? submodules);
}; }"""


def git(directory, *words):
    options = ("-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "protocol.file.allow=always")
    return subprocess.run(("git", "-C", directory, *options, *words), check=True, capture_output=True).stdout


async def lock(tmp_path, reference):
    (tmp_path / "inventory.yaml").write_text(
        f"version: 1\ncluster: {{name: c}}\nflake: {reference}\nnodes: {{n1: {{}}}}\n"
    )
    inventory, memory = load(tmp_path / "inventory.yaml"), SimpleNamespace(put=lambda *_: None)
    site = SimpleNamespace(
        inventory=lambda: inventory,
        show_plan_progress=None,
        latest_inventory=None,
        read_only=False,
        memory=memory,
        evaluation_cache={},
    )
    site.jobs_dir, site.flake_write_lock = tmp_path / "jobs", asyncio.Lock()
    order, note = await lock_flake_for_order(UpdateOrder(), ("n1",), site)
    assert note == ""
    return order.flake


@pytest.mark.parametrize("kind", ["plain", "subdirectory", "shallow", "worktree", "submodule"])
async def test_uncommitted_edit_is_locked_with_all_that_git_tells_the_flake(tmp_path, monkeypatch, kind):
    private_nix(tmp_path, monkeypatch)
    origin, top = tmp_path / "origin", tmp_path / "f"
    commit(origin, "flake.nix", FLAKE)
    (origin / "os").mkdir()
    commit(origin, "os/flake.nix", FLAKE)
    commit(origin, ".gitignore", "flake.nix")
    if kind == "worktree":
        git(origin, "worktree", "add", top)
    else:
        git(tmp_path, "clone", *["--depth=1"] * (kind == "shallow"), f"file://{origin}", top)
    if kind == "submodule":
        git(top, "submodule", "add", origin, "secrets")
        git(top, "commit", "-m", "submodule")
    reference = {"subdirectory": str(top / "os"), "submodule": f"git+file://{top}?submodules=1"}.get(kind, str(top))
    (top / ".gitignore").write_text("flake.nix\nedited")
    (top / "untracked").write_text("a secret")
    plain, status = version_in(reference), git(top, "status", "--porcelain")

    flake = await lock(tmp_path, reference)
    assert git(top, "status", "--porcelain") == status
    assert flake == await lock(tmp_path, reference)
    (top / ".gitignore").write_text("an edit during the rollout")
    assert version_in(flake.reference) == plain != version_in(reference)


async def test_checkout_that_no_plan_has_used_for_weeks_is_removed(tmp_path, monkeypatch):
    private_nix(tmp_path, monkeypatch)
    commit(tmp_path / "f", "flake.nix", FLAKE)
    for edit in ("one", "two", "three"):
        (tmp_path / "f/flake.nix").write_text(f"{FLAKE} # {edit}")
        await lock(tmp_path, "./f")
        if edit == "one":
            os.utime(old := next((tmp_path / "jobs/checkouts").iterdir()), (0, 0))
    assert (old.exists(), len(list(old.parent.iterdir()))) == (False, 2)
