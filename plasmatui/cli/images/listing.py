"""`plasmatui images list`: published versions, and the version that each node booted last."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from plasmatui import units
from plasmatui.cli.engine_link import expect, run_async
from plasmatui.cli.output import clean, note, result, table
from plasmatui.cli.settings import Settings
from plasmatui.inventory.ranges import fold
from plasmatui.model import wire
from plasmatui.report.images import image_version_cells

if TYPE_CHECKING:
    from plasmatui.pxe.images.check import Check, Image
    from plasmatui.pxe.images.store import Store, Version

ASK_LIMIT = 10.0
"""Time limit in seconds for asking a running engine about all nodes."""

Booted = Mapping[str, str | None]
"""Version by node, None if unknown."""


def booted_versions(settings: Settings, store: Store) -> Booted | None:
    """Return the versions that the nodes booted last according to the engine, None if no engine runs. Starts none."""
    return run_async(_booted_versions(settings, store))


async def _booted_versions(settings: Settings, store: Store) -> Booted | None:
    import asyncio

    from plasmatui.client import EngineClient, EngineError, EngineUnreachableError
    from plasmatui.paths import engine_paths
    from plasmatui.pxe.images.booted import BOOTS, booted_version
    from plasmatui.pxe.images.store import StoreError

    try:
        history = store.history()
    except StoreError:
        history = ()
    try:
        async with asyncio.timeout(ASK_LIMIT):
            socket = engine_paths(settings.inventory_path()).socket
            async with await EngineClient.connect(socket, kind="cli", read_only=True) as client:
                found: dict[str, str | None] = {}
                for name in (node.name for node in client.welcome.nodes):
                    reply = expect(await client.ask(wire.AskTimeline(name, BOOTS)), wire.Timelines)
                    found[name] = booted_version(reply.timelines, history)
                return found
    except (EngineUnreachableError, EngineError, TimeoutError):
        return None


def print_versions(versions: Sequence[Version], booted: Booted | None, nodes: int | None, rate: int) -> None:
    """Print the table. `nodes`, `rate`: number of nodes and bits per second for the download time."""
    from plasmatui.pxe.images.stock import describe

    plan = [] if nodes is None else [f"{nodes} NODES"]
    users: dict[str, list[str]] = {}
    for name, found in (booted or {}).items():
        users.setdefault(found or "", []).append(name)
    header = ["VERSION", "ACTIVE", "KERNEL", "INITRD", *plan, "AGE", "REVISION", "BOOTED BY"]
    rows = []
    for version in versions:
        words = image_version_cells(describe(version, users, {}, ""), time.time())
        manifest = version.manifest
        if manifest is None:
            rows.append([version.name, words.active, f"! {version.problem}", *("" for _ in header[3:])])
            continue
        seconds = [] if nodes is None else [_seconds(nodes * manifest.boot_size, rate)]
        by = "unknown" if booted is None else words.nodes or "-"
        rows.append(
            [version.name, words.active, words.kernel_size, words.initrd_size, *seconds, words.age, words.revision, by]
        )
    result(table(header, rows))
    if "" in users:
        note(f"plasmatui: cannot tell which image these nodes booted last: {fold(users[''])}")


def _seconds(size: int, rate: int) -> str:
    return units.duration(size * 8 / rate) if rate else "?"


def version_data(version: Version, booted: Booted | None, nodes: int | None, rate: int) -> dict[str, Any]:
    """Return a version for `--json`."""
    manifest = version.manifest
    data: dict[str, Any] = {
        "version": version.name,
        "profile": version.profile,
        "active": version.active,
        "directory": str(version.directory),
        "problem": version.problem or None,
        "booted_by": None if booted is None else [name for name, found in booted.items() if found == version.name],
    }
    if manifest is None:
        return data
    if nodes is not None:
        data["plan"] = {"nodes": nodes, "seconds": nodes * manifest.boot_size * 8 / rate if rate else None}
    return data | {
        "size": manifest.boot_size,
        "files": {name: {"size": facts.size, "sha256": facts.sha256} for name, facts in manifest.files.items()},
        "init": manifest.init,
        "architecture": manifest.architecture,
        "revision": manifest.revision or None,
        "dirty": manifest.dirty,
        "built": manifest.built or None,
        "deployed": manifest.deployed,
    }


def check_lines(checks: tuple[Check, ...]) -> list[str]:
    """Return checks as lines of text."""
    glyphs = {True: "+ ok     ", False: "x wrong  ", None: "! note   "}
    return [clean(f"  {glyphs[check.ok]}{check.name}: {check.message}") for check in checks]


def check_data(image: Image) -> dict[str, Any]:
    """Return an image's checks for `--json`."""
    return {
        "bootable": image.bootable,
        "init": image.netboot.init if image.netboot else None,
        "architecture": image.kernel.architecture if image.kernel else None,
        "files": {name: {"size": facts.size, "sha256": facts.sha256} for name, facts in image.files.items()},
        "checks": [{"name": check.name, "ok": check.ok, "message": check.message} for check in image.checks],
    }
