"""Render a node's network as units of systemd-networkd: cards by MAC address, a bond over several of them, tagged
VLANs.

Names of interfaces differ between installer and system. The first MAC address belongs to the provisioning interface,
the second to the production interface; with only one, both addresses are on it. A bond combines all cards.
"""

from __future__ import annotations

from plasmatui.flake.node_interfaces import NO_ADDRESS, InterfaceUnits, Units, bond_device, default_route
from plasmatui.inventory.inventory import Inventory, Links
from plasmatui.model.node import Node
from plasmatui.pxe.addresses import OwnAddress
from plasmatui.pxe.render.nix import Value

BOND = "bond0"

_EVERY_CARD: Value = {
    "matchConfig": {"Type": "ether", "Kind": "!*"},
    "networkConfig": {"DHCP": "ipv4"},
    "dhcpV4Config": {"ClientIdentifier": "mac"},
    # Otherwise systemd-networkd-wait-online would wait for the cards without a cable, and fail.
    "linkConfig": {"RequiredForOnline": "no"},
}
"""The network of a node whose cards are not known yet. A card of the machine has no kind (systemd.network(5))."""


def networkd(inventory: Inventory, node: Node, own: OwnAddress | None = None) -> tuple[Units, Units]:
    """Return `systemd.network.netdevs` and `systemd.network.networks`. `own`: the address that the node keeps."""
    interfaces = inventory.interfaces.get(node.name, ())
    netdevs: Units = {}
    networks: Units = {}
    owners: dict[str, str] = {}
    if not inventory.is_ssh_only(node.name):
        netdevs, networks = _rack_units(inventory, node, own)
        owners = _owners(inventory, node, networks)
    InterfaceUnits(netdevs, networks, owners).add(interfaces)
    return netdevs, networks


def _owners(inventory: Inventory, node: Node, networks: Units) -> dict[str, str]:
    """Return the unit that has each network of a node, and each of its NICs."""
    links = inventory.links.get(node.name, Links())
    uplink = "20-production" if "20-production" in networks else "10-provisioning"
    owners = {"provisioning": "10-provisioning", "production": uplink}
    owners |= {name: f"30-{name}" for name in links.vlans}
    bonded = links.bond.cards if links.bond is not None else ()
    if uplink == "20-production":
        owners |= dict.fromkeys(bonded or (_uplink(node, links),), uplink)
    if node.macs:
        owners |= dict.fromkeys(bonded if node.macs[0] in bonded else node.macs[:1], "10-provisioning")
    return owners


def _rack_units(inventory: Inventory, node: Node, own: OwnAddress | None) -> tuple[Units, Units]:
    if not node.macs:
        return {}, {"10-provisioning": _EVERY_CARD}
    links = inventory.links.get(node.name, Links())
    netdevs, networks = _bond(node, links)
    address = _address(inventory, "production", node.production_ip)
    first, last = (_match(node, links, mac) for mac in (node.macs[0], _uplink(node, links)))
    untagged = {} if "production" in links.vlans else address
    tagged: dict[str, Value] = {"vlan": [_vlan(inventory, name) for name in links.vlans]} if links.vlans else {}
    provisioning: Units = {
        "matchConfig": first,
        **_dhcp(inventory, routes=not address, beside_own=own is not None),
        # Without any required link, systemd-networkd-wait-online would wait until its timeout, and fail.
        "linkConfig": {"RequiredForOnline": "no" if address and not (untagged and first == last) else "routable"},
        **({**untagged, **tagged} if first == last else {}),
    }
    if own is not None:
        shared = provisioning.get("address")
        provisioning |= _own(own, shared if isinstance(shared, list) else [], routes=not address)
    networks["10-provisioning"] = provisioning
    has_interface = any(each.network == "production" for each in inventory.interfaces.get(node.name, ()))
    if first != last and (untagged or tagged or has_interface):
        networks["20-production"] = {"matchConfig": last, **(untagged or NO_ADDRESS), **tagged}
    for name, its_address in links.vlans.items():
        device = _vlan(inventory, name)
        netdevs[f"30-{name}"] = {
            "netdevConfig": {"Name": device, "Kind": "vlan"},
            "vlanConfig": {"Id": inventory.networks[name].vlan},
        }
        static = address if name == "production" else _address(inventory, name, its_address, routes=False)
        networks[f"30-{name}"] = {"matchConfig": {"Name": device}, **(static or NO_ADDRESS)}
    return netdevs, networks


def _dhcp(inventory: Inventory, *, routes: bool, beside_own: bool) -> Units:
    """Return the DHCP client of the provisioning interface.

    Beside a static address it listens only to the built-in server, so that the node is still reached after its address
    was changed in the inventory. Without KeepConfiguration, systemd 257 gives the static address the lifetime of a
    lease for the same address, and removes it for a moment when that lease ends.
    """
    # The same identity as firmware and iPXE, hence the same lease.
    client: Units = {"ClientIdentifier": "mac", "UseGateway": routes, "UseDNS": routes}
    if not beside_own:
        return {"networkConfig": {"DHCP": "ipv4"}, "dhcpV4Config": client}
    if not inventory.pxe.builtin or inventory.pxe.server is None:
        return {}
    return {
        "networkConfig": {"DHCP": "ipv4", "KeepConfiguration": "dynamic"},
        "dhcpV4Config": client | {"AllowList": str(inventory.pxe.server)},
    }


def _own(own: OwnAddress, others: list[Value], *, routes: bool) -> Units:
    """Return the static provisioning address beside `others` on its card; with `routes`, also router and name
    servers."""
    found: Units = {"address": [str(own.address), *(each for each in others if each != str(own.address))]}
    if routes and own.gateway is not None:
        found["gateway"] = [str(own.gateway)]
    if routes and own.name_servers:
        found["dns"] = [str(each) for each in own.name_servers]
    return found


def _bond(node: Node, links: Links) -> tuple[Units, Units]:
    bond = links.bond
    if bond is None:
        return {}, {}
    # A fixed MAC address that DHCP knows, whichever card is connected first.
    mac = node.macs[0] if node.macs[0] in bond.cards else bond.cards[0]
    netdevs: Units = {"05-bond": bond_device(BOND, mac, bond.mode)}
    networks: Units = {
        f"05-bond-{number}": {"matchConfig": _card(card, links), "networkConfig": {"Bond": BOND}}
        for number, card in enumerate(bond.cards, 1)
    }
    return netdevs, networks


def _uplink(node: Node, links: Links) -> str:
    """Return a card of the interface with the production network, tagged or not."""
    return links.bond.cards[0] if links.bond is not None else node.macs[min(1, len(node.macs) - 1)]


def _match(node: Node, links: Links, mac: str) -> dict[str, Value]:
    return {"Name": BOND} if links.bond is not None and mac in links.bond.cards else _card(mac, links)


def _card(mac: str, links: Links) -> dict[str, Value]:
    # A VLAN has the permanent MAC address of its card.
    return {"PermanentMACAddress": mac, **({"Type": "ether"} if links.bond or links.vlans else {})}


def _vlan(inventory: Inventory, name: str) -> str:
    return f"vlan{inventory.networks[name].vlan}"


def _address(inventory: Inventory, name: str, address: str, *, routes: bool = True) -> dict[str, Value]:
    """Return a static address; with `routes`, also the network's router and name servers."""
    network = inventory.networks.get(name)
    if not address or network is None:
        return {}
    found: dict[str, Value] = {"address": [f"{address}/{network.cidr.prefixlen}"]}
    if routes and network.gateway is not None:
        if network.gateway in network.cidr:
            found["gateway"] = [str(network.gateway)]
        else:
            found["routes"] = [default_route(network.gateway)]
    if routes and network.dns:
        found["dns"] = [str(each) for each in network.dns]
    return found
