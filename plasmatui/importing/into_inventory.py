"""Add machines of a list to an existing inventory: new nodes, and missing fields of known nodes. Nothing is
overwritten."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from ipaddress import IPv4Address
from pathlib import Path
from typing import Final

from plasmatui.base.hostnames import canonical_host
from plasmatui.importing import values, write
from plasmatui.importing.machine import Machine, Notes
from plasmatui.importing.unwritten import name_unwritten
from plasmatui.inventory.checks import HOMES
from plasmatui.inventory.fields import Problems, Section
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.loader import load, read_text
from plasmatui.inventory.sections.bmcs import BmcDefaults, GroupDefaults, read_bmc_settings
from plasmatui.inventory.text.edit import Edit, Editor
from plasmatui.inventory.text.splice import Value, flow
from plasmatui.inventory.text.tree import parse
from plasmatui.paths import portable

_KEYS: Final = ("mac", "bmc", "provisioning_ip", "production_ip", "rack", "unit")


def edit_into(
    path: Path,
    machines: list[Machine],
    notes: Notes,
    directory: Path | None = None,
    *,
    login: write.Login | None = None,
    more: Mapping[str, Mapping[str, Value]] | None = None,
    flow_style: bool = True,
) -> tuple[Edit, write.References]:
    """Return the change of the inventory at `path`, and the references to its passwords. They are stored as files
    below `directory` if one is given. `login`: the inventory's, with its real password. `more`: further fields of new
    nodes, by name. `flow_style`: each new node is written on one line.

    Nothing is written.

    Raises:
        InventoryError: the inventory has errors. EditError: a program cannot change it.
    """
    inventory = load(path)
    editor = Editor(path)
    login = login or _login(path, machines)
    folder = path.absolute().parent
    references = write.References.of(machines, login, directory, folder)
    known = {name.lower(): name for name in inventory.nodes}
    owners = _owners(inventory)
    added: dict[str, dict[str, Value]] = {}
    lacking: dict[str, dict[str, Value]] = {}
    for machine in machines:
        own = known.get(machine.name.lower(), "")
        owner = next((owners[mac] for mac in machine.macs if mac in owners), own)
        if owner != own:
            notes.ask(machine.place, f"{machine.name} has the MAC address of {owner} in the inventory: it is skipped")
            notes.others.add(machine.name.lower())
            continue
        machine = _fitted(_free(machine, own, owners, notes), inventory, notes)
        fields = write.fields(machine, login, references)
        if not own:
            added[machine.name] = {**fields, **(more or {}).get(machine.name, {})}
            continue
        there = _there(inventory, own)
        for key in _KEYS:
            if key in fields and not there[key]:
                lacking.setdefault(own, {})[key] = fields[key]
            elif key in fields and (given := _said(machine, key)) and not given <= there[key]:
                kept = ", ".join(sorted(there[key]))
                notes.ask(machine.place, f"{own}: found {key} {', '.join(sorted(given))}, but {path} has {kept}: kept")
        node = inventory.nodes[own]
        has = {"ssh": own in inventory.ssh_entries, "configuration": own in inventory.configurations}
        for key, value in {**has, "tags": node.tags, "disks": node.disks}.items():
            if key in fields and not value:
                lacking.setdefault(own, {})[key] = fields[key]
    if not inventory.flake and (flake := write.flake_of(machines)):
        notes.ask(str(path), f"it names no flake: add the line `flake: {flake}`")
    if more is None and any(write.is_ipmi(machine) for machine in machines if machine.name in added):
        notes.took(f"{path}: IPMI nodes need `firmware: uefi` or `bios`; plasmatui check names those that have none")
    if lacking:
        editor.fill_nodes(lacking)
    editor.add_nodes(added, flow_style=flow_style)
    written = flow([*added.values(), *lacking.values()])  # a BMC that was left out, or is there, needs no file
    name_unwritten(machines, " ".join((written, *owners)), notes)
    for file in [file for file in references.files if flow({"file": portable(file, folder)}) not in written]:
        del references.files[file]
    return editor.edit(), references


def _login(path: Path, machines: list[Machine]) -> write.Login:
    """Return the inventory's `bmc_defaults`. Their password is taken to be that of most machines."""
    defaults = bmc_defaults(path)
    given = defaults.password.given
    return write.Login(defaults.driver, defaults.username, write.Login.of(machines).password if given else None, given)


def bmc_defaults(path: Path, tags: tuple[str, ...] = ()) -> BmcDefaults:
    """Return what a valid inventory gives to a new node with these tags."""
    top = Section(parse(read_text(path)).root, "", Problems(""))
    section, folder = Section(top.at("bmc_defaults"), "", top.problems), path.absolute().parent
    return GroupDefaults(section, folder).apply(read_bmc_settings(section, BmcDefaults(), folder), "", "", tags)


def _there(inventory: Inventory, name: str) -> dict[str, set[str]]:
    """Return the node's fields in the inventory, by key."""
    node, bmc = inventory.nodes[name], inventory.bmcs.get(name)
    return {
        "mac": set(node.macs),
        "bmc": {canonical_host(bmc.address)} if bmc else set(),
        "provisioning_ip": {node.provisioning_ip} - {""},
        "production_ip": {node.production_ip} - {""},
        "rack": {node.rack} - {""},
        "unit": {str(node.unit)} if node.unit else set(),
    }


def _said(machine: Machine, key: str) -> set[str]:
    match key:
        case "mac":
            return set(machine.macs[:1])
        case "bmc":
            return {canonical_host(machine.bmc.address)} if machine.bmc else set()
        case "provisioning_ip":
            return {machine.provisioning_ip or machine.ip}
        case "rack":
            return {values.label(machine.rack)}
    return {str(getattr(machine, key))}


def _owners(inventory: Inventory) -> dict[str, str]:
    """Return the owner of each MAC address and IP address."""
    owners = {mac: name for name, node in inventory.nodes.items() for mac in node.macs}
    for name, node in inventory.nodes.items():
        owners |= dict.fromkeys((node.provisioning_ip, node.production_ip), name)
    for name, bmc in inventory.bmcs.items():
        owners[_bmc_key(bmc.address, bmc.port, bmc.system)] = name
    owners.pop("", None)
    return owners


def _bmc_key(address: str, port: int | None, system: str) -> str:
    return canonical_host(address) + (f":{port}" if port else "") + (f" system {system}" if system else "")


def _free(machine: Machine, own: str, owners: dict[str, str], notes: Notes) -> Machine:
    """Return the machine without values that another node of the inventory already has."""

    def free(value: str) -> bool:
        owner = owners.get(value, own)
        if owner != own:
            notes.ask(machine.place, f"{machine.name}: {value} is {owner}'s in the inventory already: it is skipped")
        return owner == own

    bmc = machine.bmc
    if bmc and not free(_bmc_key(bmc.address, bmc.port, bmc.system)):
        bmc = None
    return replace(
        machine,
        macs=tuple(filter(free, machine.macs)),
        bmc=bmc,
        ip=machine.ip if free(machine.ip) else "",
        provisioning_ip=machine.provisioning_ip if free(machine.provisioning_ip) else "",
        production_ip=machine.production_ip if free(machine.production_ip) else "",
    )


def _fitted(machine: Machine, inventory: Inventory, notes: Notes) -> Machine:
    """Return the machine with each address assigned to the network that contains it, if the inventory has networks."""
    homes = {key: inventory.networks[home] for key, home in HOMES if home in inventory.networks}
    if machine.ip and not machine.provisioning_ip:
        home = next((key for key, network in homes.items() if IPv4Address(machine.ip) in network.cidr), "")
        machine = _moved(machine, home or "provisioning_ip", machine.ip)
    for key, network in homes.items():
        text = getattr(machine, key)
        if not text:
            continue
        number = IPv4Address(text)
        relayed = key == "provisioning_ip" and inventory.pxe.relayed
        pool = network.pool is not None and network.pool[0] <= number <= network.pool[1]
        if pool or (number not in network.cidr and not relayed):
            where = f"inside the DHCP pool of {network.name}" if pool else f"outside {network.name} ({network.cidr})"
            notes.ask(machine.place, f"{machine.name}: {text} is {where}: it is skipped")
            machine = _moved(machine, key, "")
    return machine


def _moved(machine: Machine, key: str, address: str) -> Machine:
    """Return the machine with its address at another key of the inventory."""
    if key == "production_ip":
        return replace(machine, ip="", production_ip=address)
    return replace(machine, ip="", provisioning_ip=address)
