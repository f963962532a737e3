"""Reads a node's hardware from its installer into its configuration, and checks that the new system can boot on it.

The file `nodes/NODE/hardware.nix` is written only if the flake imports it, as a rendered flake does.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from plasmatui.base.files import write_atomic
from plasmatui.flake.git import tell_git
from plasmatui.inventory.inventory import Inventory
from plasmatui.model.command import CommandError
from plasmatui.model.system import Disk
from plasmatui.nix.configuration import Configuration
from plasmatui.nix.disks import disks as nix_disks
from plasmatui.nix.hardware import GENERATED_ARGV, HARDWARE_ARGV, MARK, Hardware, module, obstacles, parse_hardware
from plasmatui.operations.install.reachable_nic import check_card
from plasmatui.operations.runner.errors import LEAVE, STOP, NodeLeftError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import installer
from plasmatui.remote.retrying import ask

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

LIMIT = 60.0
RUNNING_LIMIT = 10.0
"""Seconds for a running system to report its hardware for a plan."""
GO_ON = "install"
"""Answer that installs a system although it may not boot on the machine."""
FILE = "hardware.nix"


class Seen(msgspec.Struct, frozen=True):
    """Hardware reported by the installer. `file`: the file to write in the flake; None if the flake imports no such
    file, or has a custom one."""

    hardware: Hardware
    generated: str
    file: Path | None


async def look_at(node: str, host: Host, inventory: Inventory) -> Seen:
    """Read the machine's hardware. Raises CommandError."""
    shown = await ask(host, HARDWARE_ARGV, limit=LIMIT)
    generated = await ask(host, GENERATED_ARGV, limit=LIMIT)
    place = await asyncio.to_thread(_place, node, inventory)
    return Seen(
        parse_hardware(shown.out.decode(errors="replace")), generated.out.decode("utf-8", errors="replace"), place
    )


def _place(node: str, inventory: Inventory) -> Path | None:
    directory = inventory.flake_directory
    if directory is None:
        return None
    own = directory / "nodes" / node
    for reader in (own / "configuration.nix", directory / "flake.nix"):
        try:
            if FILE in reader.read_text("utf-8", "replace"):
                return own / FILE if _is_ours(own / FILE) else None
        except OSError:
            continue
    return None


def _is_ours(path: Path) -> bool:
    try:
        return path.read_text("utf-8", "replace").startswith(MARK)
    except FileNotFoundError:
        return True


def note(seen: Seen, disks: Collection[str], macs: Collection[str]) -> str:
    """Return a note about the hardware for a plan. `disks` are the kernel names of the disks to install on, and `macs`
    the addresses of the NICs in the inventory."""
    there = {card.mac for card in seen.hardware.cards}
    missing = ", ".join(mac for mac in macs if there and mac not in there)
    where = f"; it goes into nodes/{seen.file.parent.name}/{FILE} of the flake" if seen.file is not None else ""
    lacks = f"; the inventory's {missing} is not among them, so the new system will not use it" if missing else ""
    return f"hardware: {seen.hardware.title(disks)}{lacks}{where}"


async def running_hardware(node: str, site: Site, disks: Iterable[Disk]) -> str:
    """Return for a plan the hardware reported by the node's running system, or "" if it does not answer in time."""
    inventory = site.inventory()
    try:
        async with asyncio.timeout(RUNNING_LIMIT):
            seen = await look_at(node, site.hosts().system(node), inventory)
    except (CommandError, TimeoutError):
        return ""
    return note(seen, [disk.path.rpartition("/")[2] for disk in disks], inventory.nodes[node].macs)


def doubts(
    node: str, configuration: Configuration, seen: Seen, disks: Collection[str], there: Sequence[nix_disks.Disk] = ()
) -> tuple[str, ...]:
    """Return for a plan why the machine might not boot the system that will be built."""
    if seen.file is not None:
        configuration = _with(configuration, seen)
    return tuple(
        f"{node} would not boot the new system: {why}" for why in obstacles(configuration, seen.hardware, disks, there)
    )


def _with(configuration: Configuration, seen: Seen) -> Configuration:
    return msgspec.structs.replace(configuration, modules=(*configuration.modules, *seen.hardware.drivers))


async def take_in(work: NodeWork, seen: Seen) -> bool:
    """Write the hardware into the node's configuration. Return whether that changed it."""
    if seen.file is None:
        work.log(
            "its hardware configuration is not written, because nodes/NODE/hardware.nix was edited or is not "
            "imported by the flake"
        )
        return False
    try:
        text = module(work.node, seen.generated, seen.hardware)
        async with work.site.writing:
            changed = await asyncio.to_thread(_write, seen.file, text)
            if changed:
                await asyncio.to_thread(tell_git, seen.file.parent, [FILE])
    except (OSError, ValueError, CommandError) as error:
        work.log(f"its hardware configuration is not written into the flake: {error}")
        return False
    work.log(f"{seen.file}: {'written' if changed else 'stays as it is'}")
    return changed


def _write(path: Path, text: str) -> bool:
    """Write the file atomically. Return False if the content is unchanged."""
    try:
        before = path.read_text("utf-8", "replace")
    except FileNotFoundError:
        path.parent.mkdir(parents=True, exist_ok=True)
    else:
        if before == text:
            return False
    write_atomic(path, text.encode(), 0o644)
    return True


async def before_build(work: NodeWork) -> None:
    """Write the hardware of a node whose installer is already running. Later steps report any problems."""
    try:
        await take_in(work, await look_at(work.node, installer(work), work.site.inventory()))
    except CommandError as error:
        work.log(f"its hardware cannot be read yet: {error.message}")


async def check_hardware(
    work: NodeWork,
    configuration: Configuration,
    disks: Collection[str],
    seen: Seen,
    there: Sequence[nix_disks.Disk] = (),
) -> None:
    """Check that the system can boot on the hardware, and can then be reached.

    Raises:
        NodeFailedError: it could not be reached.
        NodeLeftError: a person declined.
    """
    if not work.history.was_begun("disko"):
        check_card(work.site.inventory().nodes[work.node], configuration, seen.hardware)
    found = tuple(obstacles(configuration, seen.hardware, disks, there))
    if found and not work.history.was_begun("disko"):
        answer = await work.ask(
            f"{work.node}: the new system would not boot: {'; '.join(found)}. Nothing was wiped",
            {GO_ON: "wipe the disks and install it anyway", **LEAVE},
            destroying=(GO_ON,),
        )
        if answer == STOP:
            raise NodeLeftError("nothing was wiped, because the answer was stop")
