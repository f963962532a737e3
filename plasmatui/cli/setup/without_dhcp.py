"""The questions of `plasmatui setup` for a network in which this host may not answer DHCP."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from ipaddress import IPv4Address, IPv4Interface, IPv4Network

from plasmatui.base.host_nics import Card
from plasmatui.cli.failure import USAGE, Failure
from plasmatui.cli.output import clean, note
from plasmatui.cli.setup.questions import NONE, Answers, Questions
from plasmatui.importing.machine import Machine
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.machines import BootWay
from plasmatui.inventory.text.edit import Value
from plasmatui.pxe.iso import IsoError
from plasmatui.pxe.iso.build import recipe_for


def may_answer_dhcp(machines: Sequence[Machine], answers: Answers, questions: Questions) -> bool:
    """A person is asked only if every machine has a BMC that could insert a CD instead."""
    if answers.dhcp is False and answers.proxy is not None:
        raise Failure(USAGE, "--proxy and --no-proxy cannot be used with --no-dhcp")
    if answers.dhcp is not False and (answers.addresses or answers.gateway or answers.dns):
        raise Failure(USAGE, "--addresses, --gateway and --dns need --no-dhcp")
    if answers.dhcp is not None or answers.proxy is not None or not questions.interactive:
        return answers.dhcp is not False
    if not machines or any(machine.bmc is None or machine.bmc.driver == "ipmi" for machine in machines):
        return True
    note("For a network boot, this host must answer DHCP. That also works alongside a router.")
    note("If it may not, their BMCs insert a small CD, and you choose their addresses.")
    return questions.confirm("May this host answer DHCP in the machines' network?", default=True)


def ask_addresses(
    machines: Sequence[Machine], card: Card, answers: Answers, questions: Questions
) -> tuple[list[Machine], Value]:
    """Return the machines with an address each, and the inventory's `networks`."""
    machines, network = _numbered(machines, {str(card.address.ip)}, card.address.network, answers, questions)
    settings: dict[str, Value] = {"cidr": str(network)}
    if gateway := _ask_gateway(network, list(map(_address_of, machines)), card, answers, questions):
        settings["gateway"] = gateway
    if servers := questions.ask("Their name servers, or none", "--dns", answers.dns, _name_servers, NONE):
        settings["dns"] = servers
    return machines, {"provisioning": settings}


def ask_more_addresses(
    machines: Sequence[Machine], site: Inventory, answers: Answers, questions: Questions
) -> Sequence[Machine]:
    """Return new machines of an existing site with an address each."""
    if all(map(_address_of, machines)) or (network := site.networks.get("provisioning")) is None:
        return machines
    taken = {str(site.pxe.server), str(network.gateway), *(node.provisioning_ip for node in site.nodes.values())}
    machines, chosen = _numbered(machines, taken, network.cidr, answers, questions)
    if chosen != network.cidr:
        raise Failure(USAGE, f"the site's network is {network.cidr}, not {chosen}, so nothing was changed")
    return machines


def _numbered(
    machines: Sequence[Machine], taken: set[str], usual: IPv4Network, answers: Answers, questions: Questions
) -> tuple[list[Machine], IPv4Network]:
    lacking = [machine.name for machine in machines if not _address_of(machine)]
    taken = taken | {_address_of(machine) for machine in machines}
    example = f"{usual[min(51, usual.num_addresses - 1)]}/{usual.prefixlen}"

    def parse(text: str) -> tuple[IPv4Network, list[str]]:
        try:
            first = IPv4Interface(text)
        except ValueError:
            first = None
        if first is None or "/" not in text:
            raise ValueError(f"expected an address with a prefix length, such as {example}")
        numbers = range(int(first.ip), int(first.ip) + len(lacking))
        if lacking and (first.ip == first.network[0] or numbers[-1] >= int(first.network[-1])):
            raise ValueError(f"{len(lacking)} addresses starting at {first.ip} do not fit into {first.network}")
        addresses = [str(IPv4Address(number)) for number in numbers]
        if used := taken.intersection(addresses):
            raise ValueError(f"{min(used)} is the address of this host or of another machine")
        return first.network, addresses

    question = f"Address of {lacking[0]}, as in {example}; the others count up" if lacking else "Their network"
    default = None if lacking else str(usual)
    network, addresses = questions.ask(question, "--addresses", answers.addresses, parse, default)
    chosen = dict(zip(lacking, addresses, strict=True))
    machines = [replace(each, provisioning_ip=chosen[each.name]) if each.name in chosen else each for each in machines]
    return machines, network


def _address_of(machine: Machine) -> str:
    return machine.provisioning_ip or machine.ip


def _ask_gateway(
    network: IPv4Network, addresses: Sequence[str], card: Card, answers: Answers, questions: Questions
) -> str:
    nearby = card.address.ip in network

    def parse(text: str) -> str:
        if text == NONE and nearby:
            return ""
        if text == NONE or IPv4Address(text) not in network or text in addresses:
            raise ValueError(f"expected the address of a router in {network}, which no machine has")
        return text

    default = str(card.gateway or NONE) if nearby else None
    return questions.ask("Their router", "--gateway", answers.gateway, parse, default)


def _name_servers(text: str) -> list[Value]:
    return [] if text == NONE else [str(IPv4Address(each)) for each in text.replace(",", " ").split()]


def report_isos(inventory: Inventory) -> bool:
    """Say what keeps the ISO of a node from being made, and return whether all can be."""
    for name, node in inventory.nodes.items():
        try:
            if inventory.boot_way(name) is BootWay.CD and not inventory.is_ssh_only(name):
                recipe_for(inventory, node)
        except IsoError as error:
            note(clean(f"error: {name} cannot boot from its ISO yet: {error}."))
            return False
    return True
