"""What a change of system rests on: how it is done, the old system for a rollback, and the target."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum

import msgspec

from plasmatui.model import consequences
from plasmatui.model.consequences import Reboot
from plasmatui.model.facts import SystemFacts
from plasmatui.model.words import Lifecycle, RebootRule
from plasmatui.nix import system_history
from plasmatui.nix.boot_loader import Trial
from plasmatui.operations.health_gate.verdict import NodeHealth

NO_HELP = "not-recovered"
"""Id of the error of a system that is no worse than the one before, but did not cure the node."""


class Purpose(Enum):
    """What a change is for. It decides what happens if the node is no worse than before, but not healthy."""

    CHANGE = "change"
    """Services that ran unhealthy before may stay so."""

    RESCUE = "rescue"
    """A person rolls an unhealthy node back: the target stays, and the operation fails."""

    ATTEMPT = "attempt"
    """`recover` tries whether the target helps: it is undone."""


@dataclass(frozen=True)
class Method:
    """How a node gets another system.

    Attributes:
        next_boot: the system only becomes the boot default. Nothing is disrupted, and nothing tried.
        drain, any_time: see `rolling_steps.Rolling`.
        settle, soak: seconds that the node may take to become healthy, and that it must stay so.
        confirm: seconds after which a node that is not reached rolls back by itself.
        lifecycle: what the node shows meanwhile.
        without_way_back: a person allows a reboot from which the node cannot return by itself.
        ignore_units: patterns of units whose failure a person accepts.
    """

    reboot: RebootRule
    drain: bool
    settle: int
    confirm: int
    soak: int = 0
    next_boot: bool = False
    any_time: bool = True
    purpose: Purpose = Purpose.CHANGE
    lifecycle: Lifecycle = Lifecycle.UPDATING
    without_way_back: bool = False
    ignore_units: tuple[str, ...] = ()

    def reboots(self, changes: Sequence[consequences.Change] | None, *, live: bool = True) -> Reboot:
        """Return whether the node reboots. Plan, warnings and operation all ask this.

        Args:
            changes: what a boot of the new system would change; None while that is not known.
            live: False if the node has refused to activate the new system live.
        """
        if self.next_boot or self.reboot is RebootRule.NEVER:
            return Reboot.NO
        if self.reboot is not RebootRule.AUTO or changes or not live:
            return Reboot.YES
        return Reboot.UNKNOWN if changes is None else Reboot.NO

    def leaves_alone(self, facts: SystemFacts, changes: Sequence[consequences.Change], new: str) -> bool:
        """Whether a node runs the system `new`, boots it next, and needs no reboot. Plan and operation ask this."""
        return facts.base == facts.next == new and self.reboots(changes) is Reboot.NO

    @property
    def may_go_without_way_back(self) -> bool:
        """Whether the node may be rebooted even if it could not roll back. An unhealthy node loses little if it cannot
        return to the system that it runs."""
        return self.without_way_back or self.purpose is not Purpose.CHANGE


class OldSystem(msgspec.Struct, frozen=True):
    """What a node ran before a change, and returns to.

    Attributes:
        number: the generation that the system profile points to after a rollback.
        default: the system that boots unless the new one is chosen: the running one, if it has a boot entry.
        running: the system that ran; with `specialisation`, that part of `default`.
    """

    number: int
    default: str
    running: str
    specialisation: str = ""

    @classmethod
    def of(cls, facts: SystemFacts, known: Sequence[system_history.Entry] | None = None) -> OldSystem:
        """Return what a node runs. Without its generations, the running system is taken to be one of them."""
        entry = system_history.entry_of(known or (), facts.base, facts.generation)
        default = facts.base if entry is not None or known is None else facts.next
        number = entry.number if entry is not None and not entry.profile else facts.generation
        return cls(number, default, facts.running, facts.specialisation)

    def trial(self, *, written: bool = False) -> Trial:
        return Trial(self.number, (self.default, *((self.running,) if self.specialisation else ())), written)

    def __str__(self) -> str:
        return f"generation {self.number}: {self.running}"


@dataclass(frozen=True)
class Target:
    """The system that a node gets. `number`: its generation in the system profile; 0: it is added as the newest."""

    system: str
    number: int = 0


@dataclass(frozen=True)
class Change:
    """One node's change of system.

    Attributes:
        runs: what is activated: the target's system, or its specialisation of the name that ran before.
        before: the node's health before the change.
        boot_changes: what a boot of `runs` would have changed when the change began.
        found: the node when the change began; None if a version up to 0.6.0 began it.
        boots_on_trial: a reboot follows that can be rolled back.
    """

    method: Method
    old: OldSystem
    new: Target
    runs: str
    before: NodeHealth
    boot_changes: tuple[consequences.Change, ...] = ()
    found: SystemFacts | None = None
    boots_on_trial: bool = False

    @property
    def before_live(self) -> NodeHealth:
        """What the live trial is compared with. A unit may need the new kernel, as those of a GPU's driver do, so
        units are judged after the reboot if the node can return from it."""
        return msgspec.structs.replace(self.before, ignored=("*",)) if self.boots_on_trial else self.before

    def is_overtaken(self, facts: SystemFacts) -> bool:
        """Whether somebody else has activated a third system, or has put one into the profile."""
        own = (self.old.running, self.old.default, self.new.system, self.runs)
        found = self.found or facts
        chosen_by_loader = facts.running == facts.booted and facts.boot_id != found.boot_id
        return facts.profile not in (*own, found.profile) or not (facts.running in own or chosen_by_loader)
