"""The firewall rules of a generated flake: whom they block, and which addresses of this host they need to admit."""

from __future__ import annotations

import re
from collections.abc import Collection
from functools import cached_property
from ipaddress import IPv4Address
from pathlib import Path
from typing import Final

from plasmatui.base.routing import is_loopback, source_towards
from plasmatui.flake.boot_network import with_recorded_network
from plasmatui.flake.deployed import has_header, look, text_of, was_rendered
from plasmatui.flake.node_configs import nodes_of, rule_text, services_of
from plasmatui.flake.records import read_record
from plasmatui.inventory.inventory import Inventory, Service
from plasmatui.inventory.openings import client_ports, is_store, service_address
from plasmatui.pxe.render.kept_defaults import ISOLATION, find_kept, has_default, openings_of

_COMMENT: Final = re.compile(r"#.*")
_OPENS_UNNAMED_PORTS: Final = re.compile(r"trustedInterfaces|firewall\.enable\s*=[^;]*\bfalse")
_PORT_SETTING: Final = re.compile(r"allowedTCPPorts\b[^;]*|dport\b.*accept")


class Firewall:
    """The rules that the inventory calls for in a flake. A node runs them only after its next update.

    Attributes:
        services: by node, for the nodes that have a generated configuration and any service.
    """

    def __init__(self, inventory: Inventory, flake: Path) -> None:
        self.inventory = with_recorded_network(inventory, flake)
        self._flake = flake
        self._recorded = read_record(flake).management_hosts
        self.openings = openings_of(self.inventory, find_kept(self.inventory, [flake]), self._recorded)
        self.services = {
            node.name: services
            for node in nodes_of(inventory)
            if node.name not in inventory.configurations and (services := services_of(inventory, node))
        }

    def blocked(self, node: str, source: IPv4Address) -> list[Service]:
        """Return the services of a node that a client at `source` cannot reach."""
        return [
            service
            for service in self.services.get(node, ())
            if not self.openings.admits(service, source) and not self.is_opened_by_user(node, client_ports(service))
        ]

    def is_opened_by_user(self, node: str, ports: Collection[int]) -> bool:
        """Whether the user's own modules seem to open these ports. Nothing is evaluated, so this is a guess."""
        code = f"{self._shared_code}\n{self._user_code(f'nodes/{node}/*.nix')}"
        named = re.findall(r"\d+", " ".join(_PORT_SETTING.findall(code)))
        return bool(_OPENS_UNNAMED_PORTS.search(code)) or all(str(port) in named for port in ports)

    def routed_sources(self) -> dict[str, IPv4Address]:
        """Return, by node, the address with which this host's requests leave it. NAT may change that on the way."""
        addresses = {node: service_address(self.inventory, node) for node in self.services}
        sources = {node: source_towards(address) for node, address in addresses.items() if not is_loopback(address)}
        return {node: source for node, source in sources.items() if source is not None}

    def hosts_to_record(self, installed: Collection[str] = (), *, installing: bool = False) -> tuple[IPv4Address, ...]:
        """Return the observed addresses of the management host. They are recorded once, before the first store is
        installed, so that no node changes when this host moves or joins a VPN.

        Args:
            installed: nodes that are installed, although the flake may not say so.
            installing: an installation is being planned.
        """
        if self.inventory.render.management_hosts:
            return ()
        if self._recorded:
            return self._recorded
        needed = {
            source
            for node, source in self.routed_sources().items()
            if self.openings.is_in_networks(source) and self.blocked(node, source)
        }
        if needed and self._stores_are_new(installed, installing=installing):
            return tuple(sorted(needed))
        return ()

    def _stores_are_new(self, installed: Collection[str], *, installing: bool) -> bool:
        """Whether no isolated store runs yet, and one is about to be installed or to get other rules anyway."""
        deployed = look(self._flake)
        folders = deployed.folders(self.inventory)
        rules_change = False
        for node, services in self.services.items():
            stores = list(filter(is_store, services))
            text = deployed.configurations.get(folders[node], "")
            is_installed = node in installed or folders[node] in deployed.layouts
            has_store = any(re.search(rf"dport .*\b{store.port}\b", text) for store in stores)
            if is_installed and has_store and has_default(ISOLATION, text):
                return False
            if stores and any(rule_text(opening) not in text for opening in self.openings.of(services)):
                rules_change = True
        return installing or rules_change

    @cached_property
    def _shared_code(self) -> str:
        return self._user_code("*.nix", "modules/**/*.nix")

    def _user_code(self, *patterns: str) -> str:
        files = (file for pattern in patterns for file in self._flake.glob(pattern))
        return _COMMENT.sub("", "\n".join(text_of(file) for file in files if not has_header(file)))


def generated_firewall(inventory: Inventory) -> Firewall | None:
    """Return the firewall of the inventory's flake, or None unless plasmatui has generated that flake."""
    flake = inventory.flake_directory
    if flake is None or not was_rendered(flake):
        return None
    return Firewall(inventory, flake)
