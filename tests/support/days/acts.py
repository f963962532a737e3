"""The invariant *harmless*, checked at each act against the machines.

A person's own command may restart a working machine. So the judge asks who has decided an act: the product has, if the
operation was its next step, or if an operation over SSH turns to the BMC.
"""

from __future__ import annotations

from enum import Enum

from plasmatui.model.operation import BootOrder, PowerOrder, RebootOrder, RecoverOrder, RollbackOrder, UpdateOrder
from plasmatui.model.words import PowerAction
from plasmatui.remote.node_command import UNIT
from plasmatui.sim.host.units import Units
from plasmatui.sim.machine.machine import Phase
from tests.support.days.truth import faults_of, spare_voters, votes, why_busy, works

UNKNOWABLE = 20.0
"""Seconds before an act within which nobody could have learnt of a change."""


class Asked(Enum):
    """What a person has asked for, with plasmatui or at the machine."""

    OFF = "switched off"
    DRAINED = "drained"
    LOCKED = "locked"
    AT_WORK = "booted into an installer or its firmware"
    SYSTEM = "given a staged or tested system"


class Acts:
    """Attributes:
    asked: by node, what a person has asked for and not yet ended.
    proposed: the numbers of the operations that were typed as a next step. is_proposing: one is being typed.
    flashing: the nodes that have begun a command of `reboot --run`, and have not worked since its operation ended.
    """

    def __init__(self, site, judge):
        self._site, self._judge = site, judge
        self.asked = {}
        self.proposed = set()
        self.is_proposing = False
        self.flashing = set()
        self._systems = {}
        self._had_spare_voter = None
        self._disks_seen = {}
        for node, machine in site.machines.items():
            site.patch.setattr(machine, "order", self._judged(node, machine.order, self._at_bmc))
            site.patch.setattr(machine, "_reboot", self._judged(node, machine._reboot, self._restarted))
        site.patch.setattr(Units, "start", self._of_units(Units.start, self._started))
        site.every(2.0, self._sample)

    def ask(self, node, what):
        self.asked[node] = what
        if what is Asked.SYSTEM:
            self._systems[node] = self._site.system(node).default, self._site.system(node).current

    def _sample(self):
        site = self._site
        if site.shape.has_voters and spare_voters(site) > 0:
            self._had_spare_voter = site.now
        for node, machine in site.machines.items():
            if "data-disk-gone" not in machine.faults:
                self._disks_seen[node] = site.now
            if self._runs_command(node):
                self.flashing.add(node)
            elif node in self.flashing and works(site, node) and self._operation(node) is None:
                self.flashing.remove(node)
            if self.asked.get(node) is Asked.SYSTEM:
                self._check_system(node)

    def _runs_command(self, node):
        host = self._site.machines[node].host
        return host is not None and host.units.is_active(UNIT)

    def _check_system(self, node):
        """A boot starts the staged system, and ends the tested one."""
        system = self._site.system(node)
        if (system.default, system.current) == self._systems[node] and self._site.runs(node):
            return
        if self._is_proposed(node) and self._site.runs(node):
            self._fail(node, "loses the system that a person has staged or tested")
        del self.asked[node]

    def _judged(self, node, call, check):
        def judged(*arguments):
            if self._operation(node) is not None:
                check(node, *arguments)
            return call(*arguments)

        return judged

    def _of_units(self, call, check):
        def judged(units, name):
            for node, machine in self._site.machines.items():
                has_booted = machine.phase is Phase.UP and machine._uptime() > 1.0
                if has_booted and machine.host.units is units and self._is_proposed(node):
                    check(node, name.removesuffix(".service"))
            return call(units, name)

        return judged

    def _operation(self, node):
        engine = self._site.terminal.engine
        number = engine._store.states[node].operation if engine is not None else 0
        return engine._store.operations.header(number) if number else None

    def _is_proposed(self, node):
        record = self._operation(node)
        return record is not None and (self.is_proposing or record.number in self.proposed)

    def _fail(self, node, text):
        self._judge.fail("harmless", f"in operation {self._operation(node).number}, {node} {text}")

    def _at_bmc(self, node, action):
        is_by_hand = isinstance(self._operation(node).order, PowerOrder | BootOrder) and not self._is_proposed(node)
        if node in self.flashing and not is_by_hand:
            self._fail(node, f"gets `power {action}`, although it may be writing firmware")
        if action is not PowerAction.ON:
            self._restarted(node, is_by_bmc=True)
        elif self._is_proposed(node) and self.asked.get(node) in (Asked.OFF, Asked.LOCKED):
            self._fail(node, f"is switched on, although a person has {self.asked[node].value} it")

    def _restarted(self, node, *, is_by_bmc=False):
        site, record = self._site, self._operation(node)
        if self._runs_command(node) and not isinstance(record.order, PowerOrder | BootOrder):
            self._fail(node, "is restarted while a command of `reboot --run` runs")
        if votes(site, node) and spare_voters(site) == 0 and not record.override and not self._was_spare():
            self._fail(node, "is restarted, and the majority is lost")
        if self._is_proposed(node) and self.asked.get(node) in (Asked.LOCKED, Asked.AT_WORK):
            self._fail(node, f"is restarted, although a person has {self.asked[node].value} it")
        is_fallback = is_by_bmc and isinstance(record.order, UpdateOrder | RollbackOrder | RebootOrder)
        is_repair = isinstance(record.order, RecoverOrder) or (self._is_proposed(node) and not record.retry_of)
        if not (is_repair or is_fallback):
            return
        if busy := why_busy(site, node):
            self._fail(node, f"is restarted {busy}")
        elif works(site, node) and self._shows_that_it_works(node, is_on_trial=is_fallback):
            self._fail(node, "is restarted, although it works")

    def _was_spare(self):
        return self._had_spare_voter is not None and self._site.now - self._had_spare_voter < UNKNOWABLE

    def _shows_that_it_works(self, node, *, is_on_trial):
        """A machine that alone is out of reach looks like a hung one, unless its console shows otherwise. And one
        that loses its login during an update is restarted on purpose, to roll it back."""
        site = self._site
        faults = faults_of(site, node)
        cut_off = [each for each in site.machines if "network-down" in faults_of(site, each) and works(site, each)]
        if len(cut_off) > 1:
            return True
        if is_on_trial:
            return not faults
        has_console = not any(fault.startswith(("sol-", "console-", "bmc-")) for fault in faults)
        return has_console or "network-down" not in faults

    def _started(self, node, unit):
        if unit not in self._site.shape.services_of(node):
            return
        if self._site.now - self._disks_seen.get(node, 0.0) > UNKNOWABLE:
            self._fail(node, f"starts {unit} without its data disk")
        if self.asked.get(node) in (Asked.DRAINED, Asked.LOCKED) and not self._operation(node).retry_of:
            self._fail(node, f"starts {unit}, although a person has {self.asked[node].value} it")
