"""Builds a node's system from the flake on this host, and copies it with all dependencies to the node."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from plasmatui.inventory.inventory import Inventory
from plasmatui.model.operation import Step
from plasmatui.model.step import Effect, Phase
from plasmatui.model.words import Stage
from plasmatui.nix import flake
from plasmatui.nix.copying import Pace, of_log
from plasmatui.nix.derivations import SYSTEM, were_collected
from plasmatui.nix.json_log import BuildLog
from plasmatui.nix.tools import find_tool, tool_path
from plasmatui.operations.install.copy_retry import with_retry
from plasmatui.operations.install.flake import BUILD_LIMIT, environment, where
from plasmatui.operations.install.nix_calls import Nix
from plasmatui.operations.runner.errors import NodeFailedError, explained
from plasmatui.operations.runner.local_jobs import JobRun
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import system

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

COPY_LIMIT = 6 * 3600.0
STALL = 600.0
"""Seconds without output from nix after which a copy counts as stuck."""

LEAVES = "what was copied stays in the node's store, and a retry continues from there"


def closure_steps(node: str, site: Site, *, substitute: bool = False) -> tuple[Step, ...]:
    """Return the steps: build, copy. With `substitute`, the node fetches what its binary caches have."""
    there = builds_itself(node, site.inventory())
    return (
        Step(
            "build",
            f"Build its system on {'the node' if there else 'this host'}",
            f"nix build {where(site.inventory(), node)}.config.system.build.toplevel"
            + (f" --store ssh-ng://root@{node}" if there else ""),
            BUILD_LIMIT,
            proof="nix prints its store path",
            phase=Phase.BUILD,
        ),
        Step(
            "copy",
            "Copy the system to the node's store, without activating it",
            f"nix copy {'--substitute-on-destination ' * substitute}--to ssh://root@{node} TOPLEVEL",
            COPY_LIMIT,
            proof="nix copy exits with 0",
            effect=Effect.HARMLESS,
            phase=Phase.COPY,
            retries=1,
        ),
    )


async def build_closure(work: NodeWork, wanted: Sequence[str]) -> tuple[str, dict[str, Any] | None]:
    """Return the store path of the node's system, and the `wanted` options of its configuration. After a restart, the
    engine reuses what it built for this operation, and the options are None.

    Raises:
        NodeFailedError: "install-flake-missing", "build-failed" ...
    """
    options = None

    async def build() -> str:
        nonlocal options
        nix = Nix.of(work) if work.is_planned("copy") else Nix.of(work, *await _reach(work))
        built, options = await nix.build(SYSTEM, wanted)
        return built.toplevel

    return await work.remember("build", build, str), options


def builds_itself(node: str, inventory: Inventory) -> bool:
    """Whether the node's profile builds its systems on the node itself."""
    profile = inventory.profiles.get(inventory.nodes[node].profile)
    return profile is not None and profile.build == "node"


async def _reach(work: NodeWork) -> tuple[str, dict[str, str]]:
    """Return the node as `user@address`, and the environment with which nix can reach it."""
    host = system(work)
    env = await pinned_ssh(work, host)
    return f"{host.target.user}@{host.target.address}", env


async def copy_closure(work: NodeWork, toplevel: str, *, substitute: bool = False) -> None:
    """Copy the system. The copy keeps running when the engine ends."""
    log, pace = BuildLog(work.log), Pace()
    counted = False

    def listen(data: bytes) -> None:
        nonlocal counted
        log.feed(data)
        seen = log.progress
        work.progress(pace.told(of_log(log)), seen.percent)
        if not counted and seen.bytes_expected:
            counted = True
            work.site.copies.spend(seen.bytes_expected, work.pace.bandwidth)

    run = JobRun(work, "copy", listen, stall=STALL, leaves=LEAVES)

    async def attempt() -> None:
        nonlocal log
        log = BuildLog(work.log)  # an earlier attempt's errors must not explain this one
        await _copy(work, run, log, toplevel, substitute)

    await work.act(
        "copy", lambda: with_retry(work, "copy", system(work), attempt), seen=lambda: _copied(run), stop=run.stop
    )


async def _copied(run: JobRun) -> bool:
    """Follow a copy that was started before the engine restarted. If there is none, a new one copies only what is
    missing."""
    ending = await run.attach()
    return ending is not None and ending.code == 0


async def _copy(work: NodeWork, run: JobRun, log: BuildLog, toplevel: str, substitute: bool) -> None:
    nix = str(find_tool("nix", work.site.inventory()))
    host, env = await _reach(work)
    argv = flake.copy_argv(nix, (toplevel,), host, substitute=substitute)
    work.progress("waiting for other copies")
    async with work.site.copies.slot(max(1, work.pace.parallel)):
        ending = await run.start(argv, env)
        if ending.code != 0 and were_collected((toplevel,), log.printed):
            work.log("the garbage collector of this host has deleted the system, so it is built again")
            await Nix.of(work).build(SYSTEM)
            ending = await run.start(argv, env)
    log.finish()
    if ending.uncertain:
        raise NodeFailedError("uncertain", f"{work.node}: nix copy was killed by another process on this host")
    if ending.code != 0:
        raise await explained(work.node, ending.code, log.printed, Stage.CLOSURE_COPY)


async def pinned_ssh(work: NodeWork, host: Host, later_port: int | None = None) -> dict[str, str]:
    """Connect, and return the environment for programs that call ssh. Their ssh takes the same route, and accepts only
    the host key that was checked here. `later_port`: see `write_wrapper`."""
    directory, path = work.site.jobs / str(work.number) / work.node / "ssh", tool_path(work.site.inventory())
    await host.wrapper(directory, path, later_port)
    return flake.copy_environment(environment(work.site.inventory()), front=str(directory), path=path)
