"""Checks and builds a node's configuration from the flake on this host."""

from __future__ import annotations

import asyncio
import os
from dataclasses import dataclass

from plasmatui.inventory.inventory import Inventory
from plasmatui.model.operation import Step
from plasmatui.model.step import Phase
from plasmatui.nix import flake
from plasmatui.nix.configuration import Configuration, configuration_argv, parse_configuration
from plasmatui.nix.flake import Built
from plasmatui.nix.nixos_anywhere import JSON_LOG_SINCE, Features, parse_help
from plasmatui.nix.programs import run_local
from plasmatui.nix.tools import OutputError, find_tool, nix_environment, parse_version
from plasmatui.operations.install.build_on_node import left_to_the_node
from plasmatui.operations.install.nix_calls import BUILD_LIMIT as BUILD_LIMIT
from plasmatui.operations.install.nix_calls import Listener as Listener  # released under this module
from plasmatui.operations.install.nix_calls import Nix
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site

EVAL_LIMIT = BUILD_LIMIT  # the evaluation of a system may have to download inputs, or to build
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
            "Evaluate the node's system, and check which disks it would wipe",
            f"nix eval {at}",
            EVAL_LIMIT,
            phase=Phase.BUILD,
        ),
        Step(
            "build",
            "Check that the installer can build the system"
            if node in site.inventory().nodes and site.inventory().profile_of(node).build == "node"
            else "Build the system and disko's script on this host",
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


async def read_configuration(nix: Nix, *, system: bool = True) -> Configuration:
    """Return the parts of the node's configuration that an installation needs; with `system`, also for its build.

    Raises:
        NodeFailedError: "install-flake-missing": the flake does not contain the node, or it cannot be evaluated.
    """
    services = nix.site.inventory().services
    output = await nix.evaluate(
        lambda program, at: configuration_argv(program, at, services, system=system),
        lambda program, at: configuration_argv(program, at, (), system=system),
    )
    return nix.parsed(parse_configuration, output)


async def build(nix: Nix, configuration: Configuration, *, wipe: bool = True) -> Built:
    """Build the node's system, and disko's script: the one that wipes, or the one that only mounts.

    Raises:
        NodeFailedError: with the finding that explains why it cannot be built.
    """
    parts, known = flake.installed_parts(wipe=wipe), configuration.to_build if wipe else ()
    return await left_to_the_node(nix, configuration.toplevel) or (await nix.build(parts, known=known))[0]


def _quiet(_: bytes) -> None:
    """Drop nix messages that are of no use."""
