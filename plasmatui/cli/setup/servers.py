"""The questions of `plasmatui setup` about servers that are reached only by SSH, such as rented ones."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import click

from plasmatui.base.hostnames import is_same_host
from plasmatui.certs.sshkeys import login_keys
from plasmatui.cli.failure import FAILED, Failure
from plasmatui.cli.output import LiveLine, clean, note
from plasmatui.cli.setup.disks import ask_disks, usual_disks
from plasmatui.cli.setup.questions import Answers, Questions
from plasmatui.cli.setup.rack import Rack, free_names, read_names
from plasmatui.cli.verbose import run_traced
from plasmatui.importing.machine import Machine
from plasmatui.inventory import values
from plasmatui.inventory.catalogue import DEFAULT_SSH_PORT
from plasmatui.inventory.interfaces import macs_of
from plasmatui.inventory.inventory import Inventory, Ssh
from plasmatui.inventory.sections.interfaces import as_value
from plasmatui.inventory.text.splice import Value, flow
from plasmatui.setup.ssh_servers import Destination, Server, ServerError, ServerFacts

ARM_PROFILE: Final = "arm"
"""The profile that a new inventory gets for its ARM servers."""


def ask_servers(
    destinations: Sequence[Destination], answers: Answers, questions: Questions, site: Inventory | None
) -> Rack:
    """Log in to each server, and read the new ones. One that fails is skipped. Raises Failure if all do."""
    ssh = site.ssh if site else Ssh()
    servers: list[Server] = []
    new: dict[Server, ServerFacts] = {}
    for destination in destinations:
        server = Server(destination, ssh)
        click.get_current_context().call_on_close(server.close)
        try:
            note(clean(f"logging in to {server.user}@{server.host}"))
            server.log_in(interactive=questions.interactive)
            if not _is_known(server, site) and (facts := _read(server, site, new)):
                new[server] = facts
            servers.append(server)
        except ServerError as error:
            note(clean(f"error: {server.host} is skipped: {str(error).removesuffix('.')}."))
    if not servers:
        raise Failure(FAILED, "no server could be used, so nothing was written", "plasmatui help rented")
    names = _ask_names(list(new), answers, questions, site)
    own = {}
    for name, (server, facts) in zip(names, new.items(), strict=True):
        own[name] = _entry(name, server, facts, ssh, questions) | _profile(facts, site)
    note("plasmatui logs in with its own key, even while you are away. The installer inherits that key.")
    may_authorize = questions.confirm("Add that key to ~/.ssh/authorized_keys on these servers?", default=True)
    return Rack(
        [Machine(name, "") for name in names],
        own=own,
        complete=may_authorize and len(servers) == len(destinations),
        is_ssh_only=True,
        to_authorize=tuple(servers) if may_authorize else (),
    )


def authorize(servers: Sequence[Server], inventory: Inventory) -> bool:
    """Let the site's key in on these servers. Return False if one has failed. Raises KeyFileError."""
    complete = True
    for server in servers:
        try:
            for key in login_keys(inventory):
                run_traced(server.authorize(key))
            note(clean(f"{server.user}@{server.host} accepts plasmatui's key"))
        except ServerError as error:
            note(clean(f"error: {server.host}: {error}. Run this command again."))
            complete = False
    return complete


def _is_known(server: Server, site: Inventory | None) -> bool:
    if site is None:
        return False
    return any(
        is_same_host(entry.address, server.host) and (entry.port or site.ssh.port or DEFAULT_SSH_PORT) == server.port
        for entry in site.ssh_entries.values()
    )


def _read(server: Server, site: Inventory | None, others: dict[Server, ServerFacts]) -> ServerFacts | None:
    """Return None for a machine that is known by another of its addresses. Raises ServerError."""
    line = LiveLine()
    try:
        line.show(f"reading the network and the disks of {server.host}")
        facts = run_traced(server.read_facts())
    finally:
        line.clear()
    owners = {mac: each.host for each, own in others.items() for mac in macs_of(own.network.interfaces)}
    if site is not None:
        owners |= {mac: node.name for node in site.nodes.values() for mac in node.macs}
    for mac in macs_of(facts.network.interfaces):
        if mac in owners:
            note(clean(f"{server.host} has the MAC address of {owners[mac]}, so it is not added a second time."))
            return None
    _profile(facts, site)
    return facts


def _profile(facts: ServerFacts, site: Inventory | None) -> dict[str, Value]:
    """Return the key that gives a server the right architecture. Raises ServerError."""
    if facts.machine == "x86_64":
        return {}
    if facts.machine != "aarch64":
        raise ServerError(f"its architecture is {facts.machine}, expected x86_64 or aarch64")
    if site is None:
        return {"profile": ARM_PROFILE}
    for profile in site.profiles.values():
        if profile.arch == "arm64" and not (profile.services or profile.voter or profile.install):
            return {"profile": profile.name}
    raise ServerError(
        f"it has an ARM processor. First add `{ARM_PROFILE}: {{arch: arm64}}` to the inventory's `profiles`"
    )


def _ask_names(servers: Sequence[Server], answers: Answers, questions: Questions, site: Inventory | None) -> list[str]:
    if not servers:
        return []
    nodes = site.nodes if site else {}
    taken = {name.lower() for name in nodes}

    def parse(text: str) -> list[str]:
        names = [name for name in read_names(text) if name.lower() not in taken]
        if len(names) != len(servers):
            raise ValueError(f"found {len(names)} new names, expected {len(servers)}: one for each new server")
        return names

    aliases = {server.host.lower() for server in servers if values.NAME.fullmatch(server.host)} - taken - {"localhost"}
    usual = free_names(len(servers), nodes)
    if len(aliases) == len(servers):
        usual = ",".join(server.host for server in servers)
    return questions.ask("Names", "--names", answers.names, parse, usual)


def _entry(name: str, server: Server, facts: ServerFacts, site: Ssh, questions: Questions) -> dict[str, Value]:
    """Show what was read, ask for the disks, and return the node's keys."""
    interfaces: list[Value] = [as_value(interface) for interface in facts.network.interfaces]
    note(clean(f"{name} ({server.host}) boots by {facts.firmware.upper()}, and has this network:"))
    for interface in interfaces:
        note(clean(f"  {flow(interface)}"))
    for omission in facts.network.omissions:
        note(clean(f"warning: {name}: {omission}"))
    if facts.network.omissions:
        note(f"If the new system needs these, add them in flake/nodes/{name}/local.nix.")
    login: dict[str, Value] = {"address": server.host}
    if server.user != site.user:
        login["user"] = server.user
    if server.port != (site.port or DEFAULT_SSH_PORT):
        login["port"] = server.port
    entry: dict[str, Value] = {"ssh": login, "firmware": facts.firmware}
    if disks := _choose_disks(name, facts, questions):
        entry["disks"] = list(disks)
        note(clean(f"{name}: an installation will wipe {', '.join(disks)}"))
    return entry | {"interfaces": interfaces}


def _choose_disks(name: str, facts: ServerFacts, questions: Questions) -> list[str]:
    if not facts.disks:
        note(f"warning: {name} has no disk large enough for a system.")
        return []
    if questions.interactive:
        return ask_disks(name, facts.disks, questions, usual_disks(facts.disks))
    if usual := usual_disks(facts.disks):
        return [disk.name for disk in usual]
    note(f"{name} has several disks, and none is chosen yet. Run `plasmatui setup flake {name}`.")
    return []
