"""Locks the flake once for a plan, so that every node gets the same source, whatever is saved or pushed meanwhile."""

from __future__ import annotations

import asyncio
import dataclasses
import hashlib
import os
import shutil
import tempfile
from pathlib import Path
from typing import Final
from urllib.parse import quote

import msgspec

from plasmatui.inventory.inventory import Inventory
from plasmatui.model.command import CommandError
from plasmatui.model.operation import Order, UpdateOrder
from plasmatui.model.system import LockedFlake, Pin, Renewal, flake_of
from plasmatui.operations.runner.generating import refresh_flake
from plasmatui.operations.runner.site import Site

ISSUED: Final = "flake:"
"""Journal key prefix, before a digest: this engine made that lock. An order comes from a client, and may not name
another source than the inventory does."""

_KEY_FIELDS: Final = ("reference", "revision", "dirty", "path", "directory")

TIMEOUT: Final = 600.0
"""Seconds for copying the flake to the store, and for fetching inputs that its lock file lacks."""


async def locked(order: Order, nodes: tuple[str, ...], site: Site) -> tuple[Order, str]:
    """Return the order with its flake as it is now. Also return a note if that was generated again, or cannot be
    locked."""
    if not hasattr(order, "flake"):
        return order, ""
    inventory = site.inventory()
    others = all(node in inventory.nodes and inventory.installer_of(node) for node in nodes)
    if nodes and others and not isinstance(order, UpdateOrder):
        return with_flake(order, None), ""  # their own installers build nothing
    from plasmatui.nix.tools import OutputError

    generated = "" if isinstance(order, UpdateOrder) else await refresh_flake(site)
    try:
        found = await _lock(site)
        if isinstance(order, UpdateOrder):
            found = await asyncio.to_thread(_described, found)
            found = await _renewed(found, site) if order.renew_lock else found
    except (CommandError, OutputError, TimeoutError, ValueError) as error:
        why = str(error) or f"timed out after {TIMEOUT:g} s"
        note = (
            "The flake is not locked, so nodes that are built later would get any edit that you make during the "
            f"operation: {why}"
        )
        return with_flake(order, None), f"{generated} {note}".strip()
    site.memory.put(_key(found, site), b"1")
    return with_flake(order, found), generated


def with_flake(order: Order, flake: LockedFlake | None) -> Order:
    """Return an order with another lock, if it is one that builds."""
    return msgspec.structs.replace(order, flake=flake or msgspec.UNSET) if hasattr(order, "flake") else order


def is_foreign(order: Order, site: Site) -> bool:
    """Whether the order has a lock that this engine did not make of the flake that the inventory names now."""
    flake = flake_of(order)
    return flake is not None and not site.memory.get(_key(flake, site))


def building_from(site: Site, order: Order) -> Site:
    """Return the site for an order: everything that is evaluated or built through it uses the order's lock."""
    flake = flake_of(order)
    return site if flake is None else with_source(site, flake.reference)


def with_source(site: Site, reference: str) -> Site:
    """Return a site that builds from a flake reference."""
    made: list[Inventory] = []  # the engine's inventory, and its copy

    def inventory() -> Inventory:
        now = site.inventory()
        if not made or made[0] is not now:
            made[:] = now, dataclasses.replace(now, locked_flake=reference)
        return made[1]

    return dataclasses.replace(site, inventory=inventory)


def _key(flake: LockedFlake, site: Site) -> str:
    # Keys are stored, so the fields that came later count only if they can change what is done.
    fields = ", ".join(f"{name}={getattr(flake, name)!r}" for name in _KEY_FIELDS)
    text = f"({site.inventory().flake!r}, LockedFlake({fields})){flake.renewal or ''}"
    return ISSUED + hashlib.sha256(text.encode()).hexdigest()[:32]


async def _metadata(reference: str, inventory: Inventory, *options: str) -> LockedFlake:
    """Let nix copy a flake to the store, and complete its lock file. Raises ValueError with nix's reason."""
    from plasmatui.nix import flake, programs
    from plasmatui.nix.failures import explain
    from plasmatui.nix.tools import find_tool, nix_environment

    argv = (*flake.metadata_argv(str(find_tool("nix", inventory)), reference), *options)
    messages = bytearray()
    ran = await programs.run_local(argv, nix_environment(inventory), messages.extend)
    if ran.code != 0:
        raise ValueError(explain(ran.code, bytes(messages)).message)
    return flake.parse_locked(ran.out)


async def _lock(site: Site) -> LockedFlake:
    from plasmatui.nix import flake, programs

    inventory = site.inventory()
    if file := flake.default_file(inventory):
        raise ValueError(f"{file} is not a flake")
    reference = flake.reference(inventory)
    if site.progress is not None:
        site.progress("locking the flake")
    async with asyncio.timeout(TIMEOUT):
        found = await _metadata(reference, inventory)
        if found.dirty and not found.revision and inventory.flake_directory is not None:  # nix before 2.17
            head = ("git", "-C", str(inventory.flake_directory), "rev-parse", "--verify", "--quiet", "HEAD")
            revision = (await programs.run_local(head, os.environ, lambda _: None)).out.decode(errors="replace").strip()
            found = msgspec.structs.replace(found, revision=revision if revision.isalnum() else "")
    return found


def _described(flake: LockedFlake) -> LockedFlake:
    """Return a flake with the facts on which the offer of new packages rests, as far as they can be read."""
    from plasmatui.nix import lockfile
    from plasmatui.pxe.render.quoting import GENERATED

    lock = lockfile.stored(flake)
    try:
        generated = lock.with_name("flake.nix").read_bytes().startswith(f"# {GENERATED}".encode())
        date = lockfile.pins(lockfile.read(lock)).get("nixpkgs", Pin()).date
    except (OSError, ValueError):
        return flake
    return msgspec.structs.replace(flake, generated=generated, packages_date=date)


async def _renewed(flake: LockedFlake, site: Site) -> LockedFlake:
    """Return a copy of a flake with a new lock. If nothing is newer or the renewal fails, return the flake itself with
    that result. The flake's own files stay as they are."""
    from plasmatui.nix import lockfile

    inventory = site.inventory()
    directory = inventory.flake_directory
    try:
        if directory is None:
            raise ValueError(
                f"{inventory.flake} is not on this host. Run `nix flake update` where you edit the flake, and push "
                "the result."
            )
        if not os.access(directory, os.W_OK):
            raise ValueError(
                f"the engine may not write to {directory}. Run `nix flake update` there as the directory's owner."
            )
        if site.progress is not None:
            site.progress("fetching the newest inputs of the flake")
        old = lockfile.read(lockfile.stored(flake))
        with tempfile.TemporaryDirectory(prefix="plasmatui-lock-") as temporary:
            copy = await asyncio.to_thread(_without_lock, flake, Path(temporary, "source"))
            async with asyncio.timeout(TIMEOUT):
                new = await _metadata(copy, inventory, "--refresh")  # else nix trusts what it fetched within an hour
        changes = lockfile.changes(old, lockfile.read(lockfile.stored(new)))
    except (OSError, ValueError) as error:
        return msgspec.structs.replace(flake, renewal=Renewal(problem=str(error) or f"timed out after {TIMEOUT:g} s"))
    if changes:
        flake = msgspec.structs.replace(flake, reference=new.reference, path=new.path, dirty=bool(flake.revision))
    return msgspec.structs.replace(flake, renewal=Renewal(changes, lockfile.digest(old)))


def _without_lock(flake: LockedFlake, target: Path) -> str:
    """Copy a flake out of the store without its lock file, and return a reference to the copy."""
    from plasmatui.nix import lockfile

    shutil.copytree(flake.path, target, symlinks=True)
    (target / flake.directory).chmod(0o755)
    (target / flake.directory / lockfile.NAME).unlink(missing_ok=True)
    return f"path:{quote(str(target))}" + (f"?dir={quote(flake.directory)}" if flake.directory else "")
