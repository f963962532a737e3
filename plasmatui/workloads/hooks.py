"""A site's own commands as a workload. Nothing can be observed: the node is empty when the command has succeeded, so
`cordon` is the one that waits."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Mapping
from typing import Final

from plasmatui.inventory import placeholders
from plasmatui.inventory.inventory import Inventory, OwnCommand
from plasmatui.model.facts import WorkloadFacts
from plasmatui.model.operation import Step
from plasmatui.model.step import Effect, Phase
from plasmatui.text import clean_line
from plasmatui.trace import private
from plasmatui.workloads.workload import Blocker, WorkloadError

Run = Callable[[str, OwnCommand], Awaitable[None]]
"""Runs a command to its end as the step with this id. It goes on when the engine restarts."""

STEP_PREFIX: Final = "hook-"

_TEXTS: Final = {
    "drain": "Run your hook that takes the node out of service",
    "undrain": "Run your hook that brings the node back into service",
}


def hooks_of(inventory: Inventory, node: str) -> dict[str, Mapping[str, OwnCommand]]:
    """Return the hooks that hold for a node: those for all nodes under "", and those of its services by name."""
    found: dict[str, Mapping[str, OwnCommand]] = {"": inventory.hooks}
    profile = inventory.profiles.get(inventory.nodes[node].profile)
    for name in profile.services if profile is not None else ():
        if (service := inventory.services.get(name)) is not None and service.kind == "hooks":
            own = service.workload
            given = {"drain": own.drain, "undrain": own.undrain, "healthy": own.healthy, "unlock": own.unlock}
            found[name] = {hook: command for hook, command in given.items() if command is not None}
    return found


def label(service: str, hook: str) -> str:
    """Return where a hook stands in the inventory."""
    return f"services.{service}.{hook}" if service else f"hooks.{hook}"


class Hooks:
    """One entry of `hooks_of`. See `Workload`."""

    def __init__(self, inventory: Inventory, name: str, hooks: Mapping[str, OwnCommand], run: Run) -> None:
        self.name = name
        self._nodes = inventory.nodes
        self._hooks = {hook: hooks[hook] for hook in _TEXTS if hook in hooks}
        self._run = run

    def steps(self, node: str) -> tuple[Step | None, Step | None]:
        return self._step("drain", node), self._step("undrain", node)

    async def status(self, nodes: Collection[str] | None = None) -> Mapping[str, WorkloadFacts]:
        return {}

    async def blockers(self, nodes: frozenset[str], out: frozenset[str], *, abrupt: bool) -> tuple[Blocker, ...]:
        return ()

    async def cordon(self, node: str) -> tuple[str, ...]:
        for hook in self._hooks:  # take no node out that could not come back
            self._check(hook, node)
        await self._run(self._id("drain"), self._hooks["drain"])
        return ()

    async def uncordon(self, node: str) -> tuple[str, ...]:
        self._check("undrain", node)
        await self._run(self._id("undrain"), self._hooks["undrain"])
        return ()

    def _id(self, hook: str) -> str:
        return STEP_PREFIX + (f"{self.name}-{hook}" if self.name else hook)

    def _step(self, hook: str, node: str) -> Step | None:
        own = self._hooks.get(hook)
        if own is None:
            return None
        command = clean_line(private.command(placeholders.filled(own.command, self._nodes[node])))
        out = hook == "drain"
        return Step(
            self._id(hook),
            _TEXTS[hook],
            command,
            own.limit,
            proof="it exits with status 0",
            effect=Effect.MOVES_WORK if out else Effect.HARMLESS,
            phase=Phase.DRAIN if out else Phase.UNDRAIN,
            repeatable=True,  # a hook that still runs is attached to
        )

    def _check(self, hook: str, node: str) -> None:
        words = self._hooks[hook].command
        if why := placeholders.missing(words, self._nodes[node]):
            raise WorkloadError(f"{label(self.name, hook)}: {why}", id="inventory", lasting=True)
