"""Runs nixos-anywhere one phase per step. Each call is a job that survives a restart of the engine."""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from plasmatui.model.event import LifecycleChanged
from plasmatui.model.operation import Step
from plasmatui.model.step import Effect
from plasmatui.model.step import Phase as StepPhase
from plasmatui.model.words import Lifecycle, Power, Stage
from plasmatui.nix.disks.disks import Disk
from plasmatui.nix.disks.layout import Layout
from plasmatui.nix.failures import Failure, explain, find_ignored, lines_of
from plasmatui.nix.flake import Built
from plasmatui.nix.job import Ending
from plasmatui.nix.lines import LineSplitter, shown
from plasmatui.nix.nixos_anywhere import (
    CACHES_ARGV,
    MOUNTED_ARGV,
    Installation,
    Phase,
    parse_caches,
    parse_mounted,
    phase_argv,
)
from plasmatui.nix.progress import AnywhereProgress
from plasmatui.operations.install import boot_order
from plasmatui.operations.install.bootstrap_or_join import fitted
from plasmatui.operations.install.closures import pinned_ssh
from plasmatui.operations.install.copy_retry import with_retry
from plasmatui.operations.install.disks import clear_disks
from plasmatui.operations.install.flake import Tools, build, read_configuration
from plasmatui.operations.install.nix_calls import Nix
from plasmatui.operations.install.system_copy import SystemCopy
from plasmatui.operations.power.power import restart
from plasmatui.operations.power.started_boot import remember_boot
from plasmatui.operations.runner.errors import NodeFailedError, failed
from plasmatui.operations.runner.local_jobs import JobRun
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.ssh import installer
from plasmatui.operations.update.generation_marks import forget_generations
from plasmatui.remote.retrying import ask
from plasmatui.text import LINE_LIMIT

if TYPE_CHECKING:  # it imports cryptography, which is slow
    from plasmatui.nix.extra_files import Source

LOOK_LIMIT = 60.0
DISKO_LIMIT = 1800.0
INSTALL_LIMIT = 3 * 3600.0
REBOOT_LIMIT = 300.0
STALL = 600.0
"""Seconds without output after which nixos-anywhere counts as stuck: its own waits have no timeout."""

_LEAVES = {
    Phase.DISKO: "the installer may still be formatting, so treat the old data on the disks as lost",
    Phase.MOUNT: "nothing was changed",
    Phase.INSTALL: "the new system is incomplete. A retry continues without wiping again",
    Phase.REBOOT: "the machine may still reboot",
}

_STAGES = {
    Phase.DISKO: Stage.DISKO,
    Phase.MOUNT: Stage.DISKO,
    Phase.INSTALL: Stage.CLOSURE_COPY,
    Phase.REBOOT: Stage.REBOOT,
}
"""The stage in which a call starts, before it prints one."""


def call_steps(node: str) -> tuple[Step, ...]:
    """Return the steps: wipe, mount, install, set the boot order, reboot."""
    call = f"nixos-anywhere --store-paths DISKO TOPLEVEL --phases {{}} --target-host root@{node}"
    return (
        Step(
            "disko",
            "Wipe and format the disks",
            call.format("disko"),
            DISKO_LIMIT,
            precondition="the disks are those that were confirmed",
            proof="nixos-anywhere reports that this phase has finished",
            effect=Effect.DESTROYS,
            phase=StepPhase.WIPE,
        ),
        Step(
            "mount",
            "Mount the new root again, without wiping",
            call.format("disko (mountScript)"),
            DISKO_LIMIT,
            effect=Effect.HARMLESS,
        ),
        Step(
            "install",
            "Copy the system and the extra files, install the boot loader",
            call.format("install") + " --extra-files TREE",
            INSTALL_LIMIT,
            precondition="the new root is mounted at /mnt",
            proof="nixos-anywhere reports that this phase has finished",
            effect=Effect.HARMLESS,
            phase=StepPhase.INSTALL,
            retries=1,
        ),
        boot_order.STEP,
        Step(
            "reboot",
            "Reboot into the new system; power-cycle it if its BMC had to be set to the disk",
            call.format("reboot"),
            REBOOT_LIMIT,
            settles=True,
            proof="the installer no longer answers",
            effect=Effect.STOPS_MACHINE,
            phase=StepPhase.REBOOT,
            guarded=False,
        ),
    )


@dataclass
class Calls:
    """Runs the phases of nixos-anywhere for one node."""

    work: NodeWork
    tools: Tools
    built: Built
    source: Source

    def __post_init__(self) -> None:
        log = self.work.site.jobs / str(self.work.number) / self.work.node / "copy.json"
        self._copy = SystemCopy(self.tools, self.built.toplevel, log, self.work.progress)
        self._failed_in: Stage | None = None

    async def wipe(self, layout: Layout, confirmed: tuple[Disk, ...]) -> None:
        run = self._run(Phase.DISKO)

        async def call() -> None:
            self.work.tell(LifecycleChanged(Lifecycle.DEPLOYING))
            forget_generations(self.work.node, self.work.site.memory)
            self.work.progress("removing old signatures")
            await clear_disks(installer(self.work), layout, confirmed)
            await self._call(run, Phase.DISKO)

        await self.work.act("disko", call, seen=lambda: self._seen(run, Phase.DISKO), stop=run.stop)

    async def mount(self) -> None:
        """Mount the new root again after a restart of the installer."""
        work = self.work
        if work.history.was_begun("reboot") or work.history.was_done("install") or not work.history.was_done("disko"):
            work.skip("mount", "the new root is mounted")
            return
        if await self._mounted():
            work.skip("mount", "the new root is still mounted")
            return
        run = self._run(Phase.MOUNT)
        await work.act("mount", lambda: self._mount(run), stop=run.stop)

    async def install(self) -> None:
        run = self._run(Phase.INSTALL)
        attempt = partial(self._call, run, Phase.INSTALL)

        async def has_only_copied() -> bool:
            """Whether it broke off before it activated anything, and the new root is as it was left."""
            return self._failed_in is Stage.CLOSURE_COPY and bool(await self._mounted())

        await self.work.act(
            "install",
            lambda: with_retry(self.work, "install", installer(self.work), attempt, has_only_copied),
            seen=lambda: self._seen(run, Phase.INSTALL),
            stop=run.stop,
        )

    async def reboot(self) -> None:
        run = self._run(Phase.REBOOT)

        async def call() -> None:
            if cold := boot_order.arranged(self.work).cold:
                await ask(installer(self.work), ("sync",), limit=LOOK_LIMIT, check=True)  # the shutdown is cut short
            remember_boot(self.work)
            await self._call(run, Phase.REBOOT)
            if cold:
                await restart(self.work, Power.ON)

        await self.work.act("reboot", call, seen=lambda: self._seen(run, Phase.REBOOT), stop=run.stop)

    async def _mounted(self) -> str:
        ran = await ask(installer(self.work), MOUNTED_ARGV, limit=LOOK_LIMIT)
        return parse_mounted(ran.out.decode(errors="replace"))

    async def _uses_caches(self) -> bool:
        """Whether the node fetches from binary caches. A node that booted from our servers is near this host, which
        has the whole system. For caches that a node does not reach, nix would wait at each path before it uses ours."""
        host, boot = installer(self.work), self.work.site.boots.current(self.work.node)
        served = boot is not None and any(span.stage is Stage.HTTP_INITRD and not span.inferred for span in boot.stages)
        if served and not host.target.jump and not self.built.from_flake:
            return False
        ran = await ask(host, CACHES_ARGV, limit=LOOK_LIMIT)
        return parse_caches(ran.out.decode(errors="replace"))

    async def _mount(self, run: JobRun) -> None:
        script = (await build(Nix.of(self.work), await read_configuration(Nix.of(self.work)), wipe=False)).script
        await self._call(run, Phase.MOUNT, mount=script)

    def _run(self, phase: Phase) -> JobRun:
        return JobRun(self.work, phase.value, self._listen(phase), stall=STALL, leaves=_LEAVES[phase])

    def _listen(self, phase: Phase) -> Callable[[bytes], None]:
        progress = AnywhereProgress()
        lines = LineSplitter()
        stages: list[Stage] = []

        def take(data: bytes) -> None:
            state = progress.feed(data)
            self._copy.feed(data)
            for line in lines.feed(data):
                self.work.log(shown(line, LINE_LIMIT))
            copied = self._copy.told() if state.stage is Stage.CLOSURE_COPY else None
            self.work.progress(*(copied or (state.text, state.percent)))
            if state.stage is not None and state.stage not in stages and state.stage is not Stage.FACTS:
                self._stage_ends(stages)
                stages.append(state.stage)
                self.work.site.boots.stage(self.work.node, state.stage, "running", f"### {state.text} ###")
            if state.done:
                self._stage_ends(stages)

        return take

    def _followed(self, phase: Phase) -> contextlib.AbstractAsyncContextManager[None]:
        """Show the progress of the system's copy while the program that makes it runs."""
        return self._copy.follow() if phase is Phase.INSTALL else contextlib.nullcontext()

    def _stage_ends(self, stages: list[Stage]) -> None:
        if stages:
            self.work.site.boots.stage(self.work.node, stages[-1], "done", "nixos-anywhere continued")

    async def _call(self, run: JobRun, phase: Phase, *, mount: str = "") -> None:
        from plasmatui.nix.extra_files import build as build_tree

        work = self.work
        host = installer(work)
        env = await pinned_ssh(work, host)
        tree = None
        if phase is Phase.INSTALL:
            instead = await fitted(work, self.source)
            # Now, not after the call: a key that is kept nowhere else is another one after a restart of the engine.
            await work.site.hosts().keys.replace(work.node, [self.source.host_key] if self.source.host_key else [])
            tree = await asyncio.to_thread(partial(build_tree, self.source, instead=instead))
        installation = Installation(
            self.tools.anywhere,
            self.tools.features,
            host.target.address,
            self.built.script,
            self.built.toplevel,
            mount,
            port=host.target.port,
            key=_expanded(host.target.key),
            keys=self.source.keys,
            substitute=phase is Phase.REBOOT or await self._uses_caches(),
            json_log=str(self._copy.log) if phase is Phase.INSTALL and self.tools.json_log else "",
            from_flake=self.built.from_flake,
        )
        argv = phase_argv(installation, phase, tree.path if tree is not None else "")
        mask = [Path(here) for _, here in self.source.keys]
        remove = [Path(tree.path), self._copy.log] if tree is not None else []
        async with self._followed(phase):
            ending = await run.start(argv, env, remove=remove, mask=mask)
        await self._judge(run, ending, phase)

    async def _seen(self, run: JobRun, phase: Phase) -> bool | None:
        """Follow a call that was started before the engine restarted. A call that wipes disks is never simply
        repeated."""
        async with self._followed(phase):
            ending = await run.attach()
        if ending is None:
            return False
        if ending.uncertain:
            return None if phase is Phase.DISKO else False
        await self._judge(run, ending, phase)
        return True

    async def _judge(self, run: JobRun, ending: Ending, phase: Phase) -> None:
        if ending.uncertain:
            raise NodeFailedError(
                "uncertain", f"{self.work.node}: nixos-anywhere was killed by another process on this host"
            )
        found = await asyncio.to_thread(_why, ending.code, run.tail(), phase)
        if found is not None:
            stage, failure = found
            self._failed_in = stage
            self.work.site.boots.stage(self.work.node, stage, "failed", failure.message)
            raise failed(self.work.node, failure)


def _why(code: int | None, output: bytes, phase: Phase) -> tuple[Stage, Failure] | None:
    """Return in which stage a call failed, and why, or None if it did not fail."""
    if code != 0:
        stage = AnywhereProgress().feed(output).stage or _STAGES[phase]
        return stage, explain(code, output, stage)
    ignored = find_ignored(lines_of(output)) if phase is Phase.INSTALL else None
    return None if ignored is None else (Stage.BOOTLOADER, ignored)


def _expanded(key: str) -> str:
    return str(Path(os.path.expanduser(key))) if key else ""
