"""What a plan rests on, and whether that still holds. The engine compares at the start of an operation, and again
before it disrupts a node."""

from __future__ import annotations

import asyncio
import dataclasses
import hashlib
import time
from collections.abc import Collection
from typing import Final, cast

import msgspec

from plasmatui.inventory.inventory import Inventory
from plasmatui.model.hazards import hazards_of
from plasmatui.model.identity import FINDING, NEW_HARDWARE
from plasmatui.model.node import NodeLock, NodeState
from plasmatui.model.operation import Basis, NodePlan, NodeRecord, Order, RecoverOrder, ServiceHistory, Step, StepRecord
from plasmatui.model.orders.update import RollbackOrder, UpdateOrder
from plasmatui.model.retries import kept_steps
from plasmatui.model.starting import TO_BMCS
from plasmatui.model.step import Effect
from plasmatui.model.wire import Problem
from plasmatui.operations.kind import Leaves
from plasmatui.operations.kind_registry import kind_of
from plasmatui.operations.runner.flake_locking import building_from
from plasmatui.operations.runner.interfaces import Depth, Machines
from plasmatui.operations.runner.node_in_use import (
    FOUND,
    Use,
    drains,
    in_use,
    known_use,
    observe_use,
    service_history,
    summarize,
)
from plasmatui.operations.runner.site_access import Site

WIPED: Final = "wiped:"
"""Journal key prefix, before a node's name: the mark of the last operation that destroyed data on it."""

UNLOCKED: Final = "-"

IDLE, BUSY = "idle", "busy"

FRESH: Final = 5.0
"""Seconds during which a node's use is not asked for again."""

_CHANGES: Final = {
    "entry": "its entry in the inventory has changed",
    "commands": "the commands of its steps have changed",
    "answers": "its installer or an answer file has changed",
    "data": "another operation has wiped or restored it",
    "bmc": "its BMC reports a different machine",
    "system": "a different machine answers at its address",
    "running": "its system has been changed",
}
"""What a difference in each digest of a basis means."""


class Contract:
    """Observes, describes and compares the nodes of one operation.

    Args:
        count: number of its nodes.
        retry: the steps of an earlier try may count, so it matters whether the nodes are in service.
    """

    def __init__(self, order: Order, site: Site, count: int = 1, *, retry: bool = False) -> None:
        self.order = order
        self._kind = kind_of(order)
        self._site = site = building_from(site, order)
        self._count = count
        self.on_system = self._kind.on_system
        self.to_bmc = self._kind.bmc or self._kind.powers or isinstance(order, TO_BMCS)
        self._retry = retry
        self._neutral = dataclasses.replace(
            site, machines=cast(Machines, _AnyBmc()), state=NodeState, cordoned=frozenset
        )
        self._steps: dict[str, tuple[Order, Inventory, tuple[Step, ...]]] = {}
        self._uses: dict[str, tuple[float, Use]] = {}

    async def observe(self, nodes: Collection[str]) -> None:
        """Read which machines the nodes are and, before data is destroyed, whether they are in use."""
        asked = [node for node in nodes if self._needs_identity(node)]
        if not asked:
            return
        destroyed = [node for node in asked if self._destroys(node)]
        depth = Depth.GLANCE if self._kind.urgent else Depth.BMC if self.to_bmc else Depth.SSH
        survey = self._site.identities.survey(asked, Depth.FULL if destroyed else depth, self._count)
        used = [node for node in asked if node in destroyed or (self._retry and self._settles(node))]
        if not used:
            await survey
            return
        due = [node for node in used if time.monotonic() - self._uses.get(node, (-FRESH,))[0] >= FRESH]
        _, uses = await asyncio.gather(survey, observe_use(due, self._site))
        self._uses |= {node: (time.monotonic(), use) for node, use in uses.items()}

    def contradiction(self, node: str, system: str = "") -> Problem | None:
        """Return why the operation might reach another machine than the one that was meant, or would end the engine's
        own host. Otherwise return None."""
        return _about(node, self._contradiction(node, system))

    def _contradiction(self, node: str, system: str) -> Problem | None:
        if not self._needs_identity(node):
            return None
        found = self._site.identities.contradictions(node, system)
        first = next((each for each in found if not (self._kind.replaces and each.kind in NEW_HARDWARE)), None)
        if first is None:  # a step that may not be needed is refused when it is reached
            certain = () if isinstance(self.order, RecoverOrder) else self.steps_of(node)
            return self.own_host(node, [step.effect for step in certain if step.case is None])
        accept = (
            ""
            if any(each.proven for each in found)
            else f". If this is the right machine, run `plasmatui accept {node}`"
        )
        if accept and isinstance(self.order, RecoverOrder):
            accept += f". After a new board, also replace its `mac`, and run `plasmatui update {node}`"
        return Problem(FINDING, f"{first.text}. Correct the inventory{accept}")

    def own_host(self, node: str, effects: Collection[Effect]) -> Problem | None:
        """Return why these effects must not reach a node: it is the engine's host, so the operation could never
        finish."""
        if {Effect.STOPS_MACHINE, Effect.DESTROYS}.isdisjoint(effects) or not self._site.identities.is_own_host(node):
            return None
        way = f"Reboot it last, by hand: `plasmatui drain {node}`, `systemctl reboot`, `plasmatui undrain {node}`."
        if self.to_bmc or self._destroys(node) or self._kind.leaves(self.order) is Leaves.OFF:
            way = "To do that, run the command on another host."
        elif isinstance(self.order, UpdateOrder):
            way = f"Run `plasmatui update {node} --reboot never`. {way}"
        elif isinstance(self.order, RollbackOrder):
            way = f"Roll it back without --reboot. {way}"
        return Problem("refused", f"it is the engine's own host, so it is never rebooted, switched off or wiped. {way}")

    async def another_bmc(self, node: str, since: float) -> Problem | None:
        """Ask the node's BMC which machine it has. Return why that is not the node's, or None.

        Args:
            since: an answer after this monotonic time is new enough.
        """
        identities = self._site.identities
        await identities.reread_bmc(node, since)
        found = (each for each in identities.contradictions(node) if each.is_about_bmc)
        first = next((each for each in found if not (self._kind.replaces and each.kind in NEW_HARDWARE)), None)
        if first is None:
            return None
        return self.contradiction(node) or Problem(FINDING, f"{node}: {first.text}")

    def objection(self, node: str, system: str = "") -> Problem | None:
        """Return why the operation must not run on a node from its beginning, or None."""
        return _about(node, self.obstacle(node, system))

    def obstacle(self, node: str, system: str = "", *, begun: bool = False) -> Problem | None:
        """Return the same as `objection`, in words that do not begin with the node's name. `begun` means that a retry
        continues with the node."""
        if (problem := self._contradiction(node, system)) is not None:
            return problem
        if not self._kind.vacant or begun or node not in self._uses:
            return None
        if not (
            reason := in_use(node, self._uses[node][1], self._site, takes_over=getattr(self.order, "kexec", False))
        ):
            return None
        ways = (
            f"To drain and reinstall it, run `plasmatui reprovision {node}`. If it is dead or off, `plasmatui recover "
            f"{node}` tries to bring it back, and `plasmatui replace {node}` wipes it."
        )
        if self._site.state(node).runs_installer:
            ways = f"`plasmatui boot {node} --disk` starts its system, and `plasmatui replace {node}` wipes it."
        was_found_running = self._site.state(node).lifecycle in FOUND and not getattr(self.order, "kexec", False)
        if was_found_running and node not in self._site.inventory().bmcs:
            ways = f"To wipe it on purpose, run `plasmatui install --kexec {node}` while it answers on SSH."
        elif self._site.inventory().is_ssh_only(node):
            ways = f"To wipe it on purpose, run `plasmatui drain {node}`, and then `plasmatui install --kexec {node}`."
        return Problem("refused", f"it is in use ({reason}), so nothing will be installed over it. {ways}")

    def described(self, plan: NodePlan) -> NodePlan:
        """Return a node's plan with its basis, and with a summary if it disrupts the node."""
        node = plan.node
        disturbs = any(step.disruptive or step.destroys for step in plan.steps)
        summary = summarize(plan, self._use(node), self._site, self._kind.absence) if disturbs else None
        return msgspec.structs.replace(plan, basis=self.basis(node), summary=summary)

    def basis(self, node: str) -> Basis:
        """Return what a plan for the node rests on now. Contacts nothing."""
        site = self._site
        if node not in site.inventory().nodes:
            return Basis(entry=_digest(None))
        same = self._needs_identity(node) and not self._kind.replaces
        bmc, system = (mark and _digest(mark) for mark in (site.identities.marks(node) if same else ("", "")))
        return Basis(
            entry=_digest(_entry((site.latest or site.inventory)(), node)),
            commands=_digest(
                [
                    (step.id, _as_released(step.command))
                    for step in self.steps_of(node)
                    if step.effect is not Effect.QUEUES
                ]
            ),
            answers=_answers((site.latest or site.inventory)(), node) if self._destroys(node) else "",
            data=_digest(site.memory.get(WIPED + node)) if self._destroys(node) else "",
            bmc=bmc,
            system=system,
            use=self._use_word(node),
            protocol=site.identities.protocol(node) if bmc else "",
            running=running_of(site.state(node)) if self._kind.on_system else "",
            lock=UNLOCKED if (lock := _lock_of(site.state(node))) is None else _digest((lock.uid, lock.since)),
            hazards=self._hazards(node) if self._kind.decides or self._kind.is_rollout else None,
        )

    def _hazards(self, node: str) -> tuple[str, ...]:
        hazards = hazards_of(
            tuple(Effect), self._site.state(node), self._site.failed(), decides_power=self._kind.decides
        )
        return tuple(each.kind.value for each in hazards)

    def differences(self, node: str, confirmed: Basis, system: str = "") -> tuple[str, ...]:
        """Return in words how the node differs from what was confirmed. What is unknown on either side is no
        difference, and neither is work that has left the node, a lock that has ended, or that somebody has given the
        node the very `system` that it is to get."""
        now, state = self.basis(node), self._site.state(node)
        if now.protocol != confirmed.protocol:
            now = msgspec.structs.replace(now, bmc="")
        if (facts := state.facts.system) is not None and system and facts.base == facts.next == system:
            now = msgspec.structs.replace(now, running="")
        parts = ((getattr(confirmed, name), getattr(now, name), text) for name, text in _CHANGES.items())
        found = [text for before, after, text in parts if before and after and before != after]
        if (confirmed.use, now.use) == (IDLE, BUSY):
            found.append(f"it was idle, and is now running {', '.join(self._use(node).running)}")
        if confirmed.lock not in ("", now.lock) and (lock := _lock_of(state)) is not None:
            found.append(f"{lock.who} has locked it: {lock.reason}")
        return tuple(found)

    def completed(self, node: str, confirmed: Basis) -> Basis:
        """Return a confirmed basis with its unknown parts as they are now. The last reading of its system may be
        old, so that stays unknown."""
        now = msgspec.structs.replace(self.basis(node), running="")
        if self._kind.is_rollout:
            now = msgspec.structs.replace(now, hazards=None)
        return msgspec.structs.replace(now, **msgspec.to_builtins(confirmed))

    def service(self, node: str) -> ServiceHistory:
        """Return what decides whether a retry keeps steps of the node."""
        return service_history(node, self._use(node), self._site)

    def kept(self, row: NodeRecord) -> tuple[StepRecord, ...]:
        """Return the steps of an earlier try that a retry would keep now."""
        return kept_steps(self.steps_of(row.node), row, self.service(row.node))

    def wiped(self, node: str) -> None:
        """Note that the node's data is being destroyed."""
        self._site.identities.wiped(node, replaced=self._kind.replaces)

    def _use(self, node: str) -> Use:
        return known_use(node, self._site, self._uses[node][1] if node in self._uses else None)

    def _use_word(self, node: str) -> str:
        """Return IDLE or BUSY, "" if that is unknown or the operation moves work away first."""
        if not self._disturbs(node) or drains(self.steps_of(node)):
            return ""
        use = self._use(node)
        if node in self._uses:
            return BUSY if use.services or use.work else IDLE
        return "" if not use.counted or self._destroys(node) else BUSY if use.work else IDLE

    def _needs_identity(self, node: str) -> bool:
        return self.to_bmc or self.on_system or self._disturbs(node)

    def _disturbs(self, node: str) -> bool:
        return any(step.disruptive or step.destroys for step in self.steps_of(node))

    def _destroys(self, node: str) -> bool:
        return any(step.destroys for step in self.steps_of(node))

    def _settles(self, node: str) -> bool:
        return any(step.settles for step in self.steps_of(node))

    def steps_of(self, node: str) -> tuple[Step, ...]:
        """Return the node's steps as far as the operation's options and the inventory decide them."""
        inventory, known = self._site.inventory(), self._steps.get(node)
        if known is None or known[0] is not self.order or known[1] is not inventory:
            steps = self._kind.steps(self.order, node, self._neutral) if node in inventory.nodes else ()
            known = self._steps[node] = self.order, inventory, steps
        return known[2]


def _about(node: str, problem: Problem | None) -> Problem | None:
    return problem and Problem(problem.id, f"{node}: {problem.message}")


def running_of(state: NodeState) -> str:
    """Return `Basis.running` for a node as it was last read."""
    facts = state.facts.system
    return _digest((facts.running, facts.next)) if facts is not None and facts.running else ""


def _lock_of(state: NodeState) -> NodeLock | None:
    lock = state.lock
    return lock if lock is not None and (not lock.until or lock.until > time.time()) else None


def entry_is_outdated(node: str, site: Site) -> bool:
    """Whether the engine keeps a node's old entry for an operation, although the file has another."""
    used = site.inventory()
    latest = site.latest() if site.latest is not None else used
    return latest is not used and _entry(latest, node) != _entry(used, node)


class _AnyBmc:
    """Describes calls to BMCs without what a driver learns at its login, such as a Redfish path: that is no change of
    the plan. The entry has the address."""

    def unusable(self, node: str) -> None:
        return None

    def describe(self, node: str, action: object) -> str:
        return repr(action)


def _entry(inventory: Inventory, name: str) -> object:
    """Return a node's entry without what decides neither which machine is reached nor what is done to it: its tags and
    location, and how its BMC is spoken to. Its services and its installer have digests of their own."""
    if (entry := inventory.entry(name)) is None:
        return None
    node = msgspec.structs.replace(inventory.nodes[name], tags=(), rack="", unit=None, bmc_driver="")
    bmc = inventory.bmcs.get(name)
    reached = bmc and (bmc.address, bmc.port, bmc.system, bmc.jump, bmc.firmware)
    profile = entry.profile and dataclasses.replace(entry.profile, install=None)
    settings = entry.settings | {"nodes": node, "bmcs": reached}
    if settings["interfaces"] is None:  # stored operations of 0.8.0 have a digest without that key
        del settings["interfaces"]
    return settings, profile, inventory.installer_of(name) is None


def _answers(inventory: Inventory, node: str) -> str:
    """Return a digest of the installer that a node's profile names, with its templates; "" for NixOS."""
    installer = inventory.installer_of(node) if node in inventory.nodes else None
    if installer is None:
        return ""
    from plasmatui.pxe.installers.answers import digest

    return digest(installer)


def _digest(value: object) -> str:
    text = repr(value).replace(", outside_address=''", "")  # stored operations of 0.8.0 have a digest without it
    return hashlib.blake2s(text.encode(), digest_size=6).hexdigest()


def _as_released(command: str) -> str:
    """Return a step's command as 0.10.0 showed it. A confirmed plan has a digest of these, so with other words the
    waiting nodes of its operation would count as changed."""
    return command.replace("cat /run/plasmatui-run-MARK/output.*", "journalctl --identifier=plasmatui-run-MARK")
