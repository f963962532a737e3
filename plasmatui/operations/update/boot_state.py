"""Reads, with one SSH command, what decides whether a node reboots for a system, and whether it can roll back."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from plasmatui.model.command import Completed
from plasmatui.model.consequences import Change
from plasmatui.model.facts import SystemFacts
from plasmatui.model.system import Mark
from plasmatui.nix import boot_loader, boot_parts, system_history
from plasmatui.nix.boot_parts import BootParts
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.update.change_method import OldSystem
from plasmatui.operations.update.generation_marks import note_history
from plasmatui.operations.update.generations import LIMIT, nixos_facts, parse_history, systems_at
from plasmatui.remote.batch import ask_batch
from plasmatui.remote.facts import FACTS_ARGV, parse_links

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

NO_WAY_BACK: Final = "no-way-back"
"""Id of the error of a node that is not rebooted, because it could not roll back."""


@dataclass(frozen=True)
class BootState:
    """What a node runs, its generations and boot loader, and how a new system differs from the booted one.

    Attributes:
        runs: the new system, or its specialisation of the name that runs now.
        new_mark: that of the new system. One that has failed its live trial has a mark, but no generation.
    """

    facts: SystemFacts
    history: tuple[system_history.Entry, ...]
    loader: boot_loader.Loader
    changes: tuple[Change, ...]
    runs: str
    new_mark: Mark = Mark.NONE

    @property
    def running(self) -> OldSystem:
        return OldSystem.of(self.facts, self.history)

    def no_way_back(self, old: OldSystem, limit: int | None = None) -> str:
        """Return why the node could not boot the new system once and return; "" if it can."""
        return boot_loader.no_way_back(self.loader, old.trial(), self.history, limit)


def refusal(why: str) -> str:
    """Return the message for a reboot that is refused, because it could not be rolled back."""
    return f"there is no rollback if its reboot fails: {why}. To reboot it anyway, add --without-way-back"


def changes_argvs(toplevel: str) -> tuple[Sequence[str], ...]:
    """Return the commands that print the boot parts of the booted system and of another one on the node; see
    `parse_changes`."""
    return (*boot_parts.node_argvs(boot_parts.BOOTED), *boot_parts.node_argvs(toplevel))


def parse_changes(results: Sequence[Completed], new: BootParts | None = None) -> tuple[Change, ...]:
    """Return what a boot of the other system would change. `new`: its parts, if it is not on the node."""
    outputs = [each.out for each in results]
    return boot_parts.boot_changes(boot_parts.parse_node(*outputs[:2]), new or boot_parts.parse_node(*outputs[2:4]))


async def read_changes(host: Host, toplevel: str) -> tuple[Change, ...]:
    """Return what a boot of a system on the node would change. Raises `CommandError`."""
    return parse_changes(await ask_batch(host, changes_argvs(toplevel), limit=LIMIT, sudo=False))


async def read_boot_state(node: str, site: Site, new: str, parts: BootParts | None = None) -> BootState:
    """Read the state for a change to the system `new`. `parts`: those of `new`, if it is not on the node.

    Raises: as `observe_nixos`.
    """
    programs = (FACTS_ARGV, *system_history.ARGVS, *boot_loader.ARGVS, *changes_argvs(new))
    host = site.hosts().system(node)
    first, *results = await ask_batch(host, programs, limit=LIMIT)
    facts, middle = nixos_facts(node, site, first), len(system_history.ARGVS) + len(boot_loader.ARGVS)
    if facts.specialisation and parts is None:  # the one of that name is kept, and may have another kernel
        (runs,) = await systems_at(host, [f"{new}/specialisation/{facts.specialisation}"])
        changes = await read_changes(host, runs or new)
    else:
        runs, changes = "", parse_changes(results[middle:], parts)
    generations = parse_history(node, results[: len(system_history.ARGVS)])
    note_history(node, site.memory, generations)
    return BootState(
        facts,
        generations,
        boot_loader.parse_loader([each.out for each in results[len(system_history.ARGVS) : middle]], facts.next),
        changes,
        runs or new,
        system_history.mark_of(parse_links(results[0].out.decode(errors="replace").splitlines()), new)[1],
    )
