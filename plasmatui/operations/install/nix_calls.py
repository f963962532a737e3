"""Runs nix on this host for one node: waits for a turn, shows its progress, and explains a failure."""

from __future__ import annotations

import asyncio
import contextlib
import os
import time
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, Protocol, TypeVar

from plasmatui.model.system import LockedFlake
from plasmatui.nix import derivations, flake
from plasmatui.nix.evaluation import run_at
from plasmatui.nix.evaluation_queue import evaluations
from plasmatui.nix.flake import Built, Location
from plasmatui.nix.json_log import BuildLog
from plasmatui.nix.programs import Ran, run_local
from plasmatui.nix.tools import OutputError, find_tool, nix_environment
from plasmatui.operations.runner.errors import NodeFailedError, explained
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site
from plasmatui.text import clean_line

T = TypeVar("T")

BUILD_LIMIT: Final = 3 * 3600.0
"""Seconds for one call of nix. An evaluation may have to download inputs, or to build."""

MAX_LIVE_LINES: Final = 5000
"""Lines of nix that are logged while it runs. If there are more, only the last ones follow, so that the log has room
for later steps."""

PROGRESS_INTERVAL: Final = 0.25
KEPT_FLAKES: Final = 2
"""Number of locked flakes whose evaluations are cached."""

_IMPURE: Final = ("--impure", "--override-", "--update-input", "--recreate-lock-file", "--no-pure-eval", "pure-eval")
"""Beginnings of nix's options with which the same locked flake may give another result."""

Argv = Callable[[str, Location], tuple[str, ...]]
"""Returns a command for the path of nix and the location of a configuration."""


class Listener(Protocol):
    """Receives the output of nix: one node's part of an operation, or a plan."""

    def progress(self, text: str, percent: float | None = None) -> None: ...

    def log(self, text: str) -> None: ...

    def unlimited(self) -> AbstractContextManager[None]:
        """Suspend the listener's own timeout while nix waits in a queue."""


class PlanProgress:
    """Shows in one line what nix does for a plan, or beside a node's steps. `systems`: how many are built."""

    def __init__(self, site: Site, systems: int = 0) -> None:
        self.built = 0
        self._systems = systems
        self._show = site.progress
        self._output = site.output
        self._shown = float("-inf")

    def progress(self, text: str, percent: float | None = None) -> None:
        if self._show is not None and text and time.monotonic() - self._shown >= PROGRESS_INTERVAL:
            self._shown = time.monotonic()
            self._show(clean_line(f"{self.built} of {self._systems} systems built; {text}" if self._systems else text))

    def log(self, text: str) -> None:
        self._output(text)

    def unlimited(self) -> AbstractContextManager[None]:
        return contextlib.nullcontext()


@dataclass(frozen=True)
class Nix:
    """Runs nix for one node. Its methods raise `NodeFailedError` with the finding that explains a failure,
    `CommandError` if nix is missing, and `TimeoutError`.

    Attributes:
        locked: the operation's flake, if it could be locked.
        host, env: `user@address` of the node and the environment that reaches it, if it builds its system itself.
        roots: the directory for the garbage collector roots of what is built on this host. A plan makes none.
    """

    node: str
    site: Site
    listener: Listener
    locked: LockedFlake | None = None
    host: str = ""
    env: dict[str, str] | None = None
    roots: Path | None = None

    @classmethod
    def of(cls, work: NodeWork, host: str = "", env: dict[str, str] | None = None) -> Nix:
        return cls(work.node, work.site, work, work.flake, host, env, None if host else work.roots)

    async def build(
        self, parts: Sequence[str], options: Sequence[str] = (), known: tuple[str, ...] = ()
    ) -> tuple[Built, dict[str, Any]]:
        """Build attributes of `system.build`. Return them, and options of the configuration from the same evaluation.

        The build holds no turn of an evaluation, so no node's evaluation waits for another node's compiler.
        `known`: the derivations of `parts`, if they have been evaluated already.
        """
        early = () if await asyncio.to_thread(derivations.has_settings, self._location(), self.locked) else parts
        unknown = options or (early and not known)
        found = await self.read(early, options) if unknown else derivations.Evaluated(known, {})
        named = flake.parts_argv(self._program(), self._location(), parts)
        if not early and (built := await asyncio.to_thread(self._still_built, named)):
            return built, found.options
        link = await asyncio.to_thread(self._link)
        self.listener.progress("waiting for other builds")
        async with self._after(self.site.building):
            if early:
                argv = derivations.realise_argv(self._program(), self._location(), found.derivations, link)
                ran, log = await self._run(argv)
            if not early or (ran.code != 0 and derivations.were_collected(found.derivations, log.printed)):
                ran, log = await self._evaluate(lambda program, at: flake.parts_argv(program, at, parts, link))
        output = await self._output(ran, log)
        if not early and not self.host:
            self._keep(named, output)
        return self.parsed(flake.parse_built, output), found.options

    def _link(self) -> Path | None:
        if self.roots is None:
            return None
        self.roots.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        self.roots.mkdir(mode=0o700, exist_ok=True)
        return self.roots / "result"

    def _still_built(self, command: tuple[str, ...]) -> Built | None:
        """Return the result of an earlier build that evaluated the flake, if this host's store still has it."""
        if self.host or (output := self._kept(command)) is None:
            return None
        built = self.parsed(flake.parse_built, output)
        return built if all(map(os.path.exists, filter(None, (built.toplevel, built.script)))) else None

    async def read(self, parts: Sequence[str], options: Sequence[str]) -> derivations.Evaluated:
        """Evaluate the derivations of attributes of `system.build`, and options."""
        output = await self.evaluate(
            lambda program, at: derivations.evaluate_argv(program, at, parts, options),
            lambda program, at: derivations.evaluate_argv(program, at, parts, ()),
        )
        return self.parsed(derivations.parse_evaluated, output)

    async def evaluate(self, argv: Argv, essential: Argv) -> bytes:
        """Return the output of an evaluation. For a locked flake, it is cached.

        Args:
            essential: the command without the options that only give advice. It is run if the evaluation aborts, as the
                reading of some renamed options makes it do; Nix cannot catch that.
        """
        at = self._location()
        command = argv(self._program(), at)
        if (kept := self._kept(command)) is not None:
            return kept
        ran, log = await self._evaluate(argv)
        if ran.code != 0 and "evaluation aborted" in log.printed and essential(self._program(), at) != command:
            self.listener.log("the evaluation aborted, and is repeated without the options that plasmatui reads")
            ran, log = await self._evaluate(essential)
        output = await self._output(ran, log)
        self._keep(command, output)
        return output

    def parsed(self, parse: Callable[[bytes], T], output: bytes) -> T:
        try:
            return parse(output)
        except OutputError as error:
            raise NodeFailedError("build-failed", f"{self.node}: nix on this host: {error}") from error

    def _kept(self, command: tuple[str, ...]) -> bytes | None:
        return self.site.evaluated.get(self._location().source, {}).get(command)

    def _keep(self, command: tuple[str, ...], output: bytes) -> None:
        """Cache the output of a command, if it cannot change."""
        at, evaluated = self._location(), self.site.evaluated
        if at.source == self.site.inventory().locked_flake and not any(each.startswith(_IMPURE) for each in at.options):
            evaluated[at.source] = evaluated.pop(at.source, {})  # the one that was used last stays longest
            evaluated[at.source][command] = output
            for source in list(evaluated)[:-KEPT_FLAKES]:
                del evaluated[source]

    def _program(self) -> str:
        return str(find_tool("nix", self.site.inventory()))

    def _location(self) -> Location:
        try:
            return flake.location(self.site.inventory(), self.node)
        except ValueError as error:
            raise NodeFailedError("install-flake-missing", f"{self.node}: {error}") from error

    def _environment(self) -> dict[str, str]:
        return self.env or nix_environment(self.site.inventory())

    @contextlib.asynccontextmanager
    async def _after(self, queue: AbstractAsyncContextManager[None]) -> AsyncIterator[None]:
        async with contextlib.AsyncExitStack() as held:
            with self.listener.unlimited():
                await held.enter_async_context(queue)
            yield

    async def _evaluate(self, argv: Argv) -> tuple[Ran, BuildLog]:
        location, program = self._location(), self._program()
        logs: list[BuildLog] = []

        async def attempt(at: Location) -> Ran:
            if at != location:
                self.listener.log(f"its configuration is {at}")
            ran, log = await self._run(argv(program, at))
            logs.append(log)
            return ran

        ran = await evaluations().run(
            lambda: run_at(location, program, self._environment(), attempt),
            show=self.listener.progress,
            log=self.listener.log,
            waiting=self.listener.unlimited,
        )
        return ran, logs[-1]

    async def _run(self, argv: tuple[str, ...]) -> tuple[Ran, BuildLog]:
        lines = 0

        def on_line(line: str) -> None:
            nonlocal lines
            lines += 1
            if lines <= MAX_LIVE_LINES:
                last = "... there is too much output to show now. Its last lines are shown when it ends"
                self.listener.log(line if lines < MAX_LIVE_LINES else last)

        log = BuildLog(on_line)

        def take(data: bytes) -> None:
            log.feed(data)
            if (progress := log.progress).text:
                self.listener.progress(progress.text, progress.percent)

        store = derivations.store_arguments(self.host) if self.host else ()
        async with asyncio.timeout(BUILD_LIMIT):
            ran = await run_local((*argv, *store), self._environment(), take)
        log.finish()
        for line in log.tail if lines >= MAX_LIVE_LINES else ():
            self.listener.log(line)
        return ran, log

    async def _output(self, ran: Ran, log: BuildLog) -> bytes:
        if ran.code != 0:
            raise await explained(self.node, ran.code, log.printed)
        return ran.out
