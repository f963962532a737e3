"""Checks and builds a node's configuration from the flake on this host."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol, TypeVar

from plasmatui.inventory.inventory import Inventory
from plasmatui.model.operation import Step
from plasmatui.model.step import Phase
from plasmatui.nix import flake
from plasmatui.nix.anywhere import JSON_LOG_SINCE, Features, parse_help
from plasmatui.nix.configuration import Configuration, configuration_argv, parse_configuration
from plasmatui.nix.evaluation import run_at
from plasmatui.nix.flake import Built, Location
from plasmatui.nix.jsonlog import BuildLog
from plasmatui.nix.programs import Ran, run_local
from plasmatui.nix.tools import OutputError, find_tool, nix_environment, parse_version
from plasmatui.operations.runner.endings import NodeFailedError, explained
from plasmatui.operations.runner.site import Site
from plasmatui.operations.runner.work import NodeWork

T = TypeVar("T")


class Listener(Protocol):
    """Receives the output of nix: one node's part of an operation."""

    def progress(self, text: str, percent: float | None = None) -> None: ...

    def log(self, text: str) -> None: ...


EVAL_LIMIT = 600.0
"""Seconds for evaluating a configuration. Large ones take minutes."""

BUILD_LIMIT = 3 * 3600.0

MOST_LIVE = 5000
"""Lines of nix that are logged while it runs. Of more, only the last ones follow: the log has room for later steps."""

VERSION_LIMIT = 30.0


@dataclass(frozen=True)
class Tools:
    """The installation programs on this host, and the options that they support."""

    nix: str
    anywhere: str
    features: Features
    json_log: bool
    env: dict[str, str]


def check_steps(node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps: check the configuration, build it."""
    at = where(site.inventory(), node)
    return (
        Step(
            "check-flake",
            "Check that the flake has the node, and which disks it would wipe",
            f"nix eval {at}",
            EVAL_LIMIT,
            phase=Phase.BUILD,
        ),
        Step(
            "build",
            "Build the system and disko's script on this host",
            f"nix build {at}.config.system.build.toplevel {at}.config.system.build.diskoScript",
            BUILD_LIMIT,
            proof="nix finds everything built",
        ),
    )


def where(inventory: Inventory, node: str) -> str:
    """Return the installable of a node's configuration, for a plan."""
    try:
        return str(flake.location(inventory, node))
    except ValueError as error:
        return f"({error})"


async def find_tools(work: NodeWork) -> Tools:
    """Find the programs and the options that they support.

    Raises:
        CommandError: "program-missing".
        NodeFailedError: the answer of one of them cannot be parsed.
    """
    inventory = work.site.inventory()
    env = environment(inventory)
    nix = str(find_tool("nix", inventory))
    anywhere = str(find_tool("nixos-anywhere", inventory))
    version = await _told(work.site, flake.version_argv(nix), env)
    usage = await _told(work.site, (anywhere, "--help"), env)
    try:
        json_log = parse_version(version) >= JSON_LOG_SINCE
        return Tools(nix, anywhere, parse_help(usage), json_log, env)
    except OutputError as error:
        raise NodeFailedError("program-missing", f"{work.node}: the programs of nix on this host: {error}") from error


async def _told(site: Site, argv: tuple[str, ...], env: dict[str, str]) -> str:
    """Return a program's answer about itself, cached until the program is replaced."""
    stat = await asyncio.to_thread(os.stat, argv[0])
    key = (argv[0], stat.st_mtime_ns)
    async with site.asking:
        if key not in site.told:
            ran = await run_local(argv, env, _quiet)
            site.told[key] = ran.out.decode(errors="replace")
    return site.told[key]


def environment(inventory: Inventory) -> dict[str, str]:
    """Return the environment for started programs: that of this process, with the inventory's tools first in PATH."""
    return nix_environment(inventory)


async def read_configuration(
    node: str, inventory: Inventory, nix: str, listener: Listener | None = None
) -> Configuration:
    """Return the parts of the node's configuration that an installation needs.

    Raises:
        NodeFailedError: "install-flake-missing": the flake does not contain the node, or it cannot be evaluated.
    """
    ran = await _nix(node, inventory, nix, lambda at: configuration_argv(nix, at, inventory.services), listener)
    return _parsed(node, lambda: parse_configuration(ran.out))


async def build(work: NodeWork, nix: str, *, wipe: bool) -> Built:
    """Build the node's system, and disko's script: the one that wipes, or the one that only mounts.

    Raises:
        NodeFailedError: with the finding that explains why it cannot be built.
    """
    ran = await _nix(work.node, work.site.inventory(), nix, lambda at: flake.build_argv(nix, at, wipe=wipe), work)
    return _parsed(work.node, lambda: flake.parse_built(ran.out))


async def build_system(node: str, inventory: Inventory, nix: str, listener: Listener | None = None) -> str:
    """Build only the node's system. Return its store path.

    Raises:
        NodeFailedError: with the finding that explains why it cannot be built.
    """
    ran = await _nix(node, inventory, nix, lambda at: flake.system_argv(nix, at), listener)
    return _parsed(node, lambda: flake.parse_built(ran.out)).toplevel


async def build_there(
    node: str, inventory: Inventory, nix: str, host: str, env: dict[str, str], listener: Listener
) -> str:
    """Build the node's system on `host` (`user@address`), where it stays. Return its store path. Raises: as
    `build_system`."""
    ran = await _nix(node, inventory, nix, lambda at: flake.there_argv(nix, at, host), listener, env)
    return _parsed(node, lambda: flake.parse_built(ran.out)).toplevel


def _parsed(node: str, parse: Callable[[], T]) -> T:
    try:
        return parse()
    except OutputError as error:
        raise NodeFailedError("build-failed", f"{node}: nix on this host: {error}") from error


async def _nix(
    node: str,
    inventory: Inventory,
    nix: str,
    argv: Callable[[Location], tuple[str, ...]],
    listener: Listener | None,
    env: dict[str, str] | None = None,
) -> Ran:
    """Run nix for the node's configuration. Raises NodeFailedError with the finding that explains a failure."""
    try:
        location = flake.location(inventory, node)
    except ValueError as error:
        raise NodeFailedError("install-flake-missing", f"{node}: {error}") from error
    env = env or environment(inventory)
    logs: list[BuildLog] = []

    async def attempt(at: Location) -> Ran:
        if at != location and listener is not None:
            listener.log(f"its configuration is {at}")
        ran, log = await _logged(argv(at), env, listener)
        logs.append(log)
        return ran

    ran = await run_at(location, nix, env, attempt)
    if ran.code != 0:
        raise await explained(node, ran.code, logs[-1].printed)
    return ran


async def _logged(argv: tuple[str, ...], env: dict[str, str], listener: Listener | None) -> tuple[Ran, BuildLog]:
    told = 0

    def tell(line: str) -> None:
        nonlocal told
        told += 1
        if listener is not None and told <= MOST_LIVE:
            listener.log(line if told < MOST_LIVE else "... too much to show while it runs; its end follows")

    log = BuildLog(tell)

    def take(data: bytes) -> None:
        log.feed(data)
        if listener is not None:
            listener.progress(log.progress.text, log.progress.percent)

    ran = await run_local(argv, env, take)
    log.finish()
    if listener is not None and told >= MOST_LIVE:
        for line in log.tail:
            listener.log(line)
    return ran, log


def _quiet(_: bytes) -> None:
    """Drop nix messages that are of no use."""
