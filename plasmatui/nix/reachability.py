"""Decide whether an evaluated system would accept the SSH connection that the running system has accepted.

The network is read from the units that systemd-networkd would get (systemd.network(5)), or from NixOS's scripted
networking (nixos/modules/tasks/network-interfaces-scripted.nix).
"""

from __future__ import annotations

import contextlib
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from ipaddress import ip_address, ip_interface, ip_network
from typing import Final

import msgspec

from plasmatui.base.macs import parse_mac
from plasmatui.inventory.interfaces import IpAddress, IpInterface, IpNetwork
from plasmatui.nix.running_network import Address, Link, RunningNetwork, is_made_from_mac

APPLY: Final = r"""(config: let
    net = config.networking;
    networkd = config.systemd.network;
    sshd = config.services.openssh;
    on = service: service.enable or false;
    has = pattern: text: b.length (b.split pattern text) > 1;
    lines = each: b.concatStringsSep "" (map (line: "${line}\n") each);
    gateway = it: if it == null || it.address == "" then [ ]
      else [ "[Route]" "Gateway=${it.address}" "GatewayOnLink=yes" ];
    route = it: [ "[Route]" "Destination=${it.address}/${toString it.prefixLength}" "GatewayOnLink=yes" ]
      ++ (if it.via == null then [ ] else [ "Gateway=${it.via}" ]);
    scripted = name: it: lines ([ "[Match]" "Name=${name}" "[Network]" ]
      ++ map (each: "Address=${each.address}/${toString each.prefixLength}") (it.ipv4.addresses ++ it.ipv6.addresses)
      ++ (if it.useDHCP == true || it.useDHCP == null && net.useDHCP && it.ipv4.addresses == [ ]
        then [ "DHCP=yes" ] else [ ])
      ++ b.concatMap route (it.ipv4.routes ++ it.ipv6.routes)
      ++ gateway net.defaultGateway ++ gateway net.defaultGateway6);
    text = _: unit: if unit.enable && unit.text != null then b.unsafeDiscardStringContext unit.text else "";
    named = suffix: units:
      b.listToAttrs (map (name: { name = name + suffix; value = units.${name}; }) (b.attrNames units));
    is_layered = b.any (kind: (net.${kind} or { }) != { }) [ "bonds" "bridges" "vlans" "macvlans" "vswitches" ];
    firewall = net.firewall;
    opened = each: each.allowedTCPPorts or [ ];
  in if !(config ? networking.localCommands && config ? networking.firewall.allowedTCPPorts) then null else {
    units = (if networkd.enable then b.mapAttrs text networkd.units else { })
      // (if net.useNetworkd then { } else named ".network" (b.mapAttrs scripted net.interfaces
        // (if net.useDHCP then { "~dhcpcd" = "[Network]\nDHCP=yes\n"; } else { })));
    has_other_manager = on (net.networkmanager or { }) || on (net.ifstate or { }) || on (config.services.connman or { })
      || on (config.services.cloud-init or { }) || has "ip +[-alr]|ifconfig|dhc" net.localCommands
      || !net.useNetworkd && is_layered;
    is_scripted = !net.useNetworkd && (net.useDHCP || net.interfaces != { });
    has_routing_daemon = b.any (name: config.systemd.services ? ${name}) [ "bird" "bird2" "frr" "babeld" ];
    renames = !net.usePredictableInterfaceNames || has "NAME *=" config.services.udev.extraRules
      || b.any (has "^net[.](ifnames|naming.scheme)=") config.boot.kernelParams;
    name_servers = net.nameservers;
    sshd = sshd.enable;
    ports = sshd.ports ++ b.filter (port: port != null) (map (each: each.port) sshd.listenAddresses);
    listens = map (each: toString each.addr) sshd.listenAddresses;
    root_login = (sshd.settings.PermitRootLogin or "") != "no";
    passwords = (sshd.settings.PasswordAuthentication or false) != false;
    firewall = firewall.enable;
    open_ports = b.concatMap opened ([ firewall ] ++ b.attrValues firewall.interfaces);
  })"""
"""A nix function that returns `Access` for a configuration of NixOS, or else null. `b` stands for nix's builtins."""

_TRUE: Final = ("yes", "true", "on", "1")
_WITH_SECRETS: Final = ("WireGuard", "WireGuardPeer", "MACsecTransmitAssociation", "MACsecReceiveAssociation")
_ANYWHERE: Final = {4: ip_network("0.0.0.0/0"), 6: ip_network("::/0")}


class Access(msgspec.Struct, frozen=True):
    """What decides whether a system can be reached.

    Attributes:
        units: the texts of its `.network` and `.netdev` files, by name.
        has_other_manager: something else may set up its network, such as NetworkManager.
        is_scripted: some `units` only describe what NixOS's own scripts do.
        renames: udev's rules or the kernel's parameters give its NICs other names than they have in the installer.
        name_servers: those that belong to no interface.
        listens: the addresses of its sshd; none for all.
    """

    units: dict[str, str] = {}
    has_other_manager: bool = False
    sshd: bool = True
    ports: tuple[int, ...] = (22,)
    listens: tuple[str, ...] = ()
    root_login: bool = True
    passwords: bool = False
    firewall: bool = True
    open_ports: tuple[int, ...] = (22,)
    is_scripted: bool = False
    has_routing_daemon: bool = False
    renames: bool = False
    name_servers: tuple[str, ...] = ()


@dataclass(frozen=True)
class Obstacle:
    """Why the new system would not be reached. Unless it `is_certain`, that depends on something that we cannot see."""

    text: str
    is_certain: bool
    is_of_network: bool = False


@dataclass(frozen=True)
class _Route:
    to: IpNetwork
    via: IpAddress | None = None
    is_on_link: bool = False
    metric: int = 0


@dataclass(frozen=True)
class _Unit:
    """A unit file. `values`: by section and key. `vlan`, `is_bonded`: what lies between its interface and the NIC."""

    values: dict[tuple[str, str], list[str]]
    addresses: list[IpInterface] = field(default_factory=list)
    routes: list[_Route] = field(default_factory=list)
    vlan: int | None = None
    is_bonded: bool = False

    def words(self, section: str, *keys: str) -> list[str]:
        return [word for key in keys for value in self.values.get((section, key), ()) for word in value.split()]

    def is_automatic(self, version: int) -> bool:
        """Whether it takes addresses and routes of this IP version from the network."""
        if {*_TRUE, f"ipv{version}"}.intersection(self.words("Network", "DHCP")):
            return True
        return version == 6 and all(word in _TRUE for word in self.words("Network", "IPv6AcceptRA"))


def obstacles(access: Access, network: RunningNetwork, user: str) -> list[Obstacle]:
    """Return why the login that has read the running network would fail on the new system."""
    of_network = (replace(each, is_of_network=True) for each in _network_obstacles(access, network))
    return [*_sshd_obstacles(access, network, user), *of_network]


def why_not_triable(access: Access, network: RunningNetwork) -> str:
    """Return why networkd in the installer would not behave as the new system does, or "" if it would."""
    networks, devices = _units(access, ".network"), _units(access, ".netdev")
    if access.has_other_manager or access.is_scripted or not networks:
        return "it is not set up by systemd-networkd alone"
    if access.has_routing_daemon:
        return "a routing daemon may bring its routes"
    if any("Key" in key and section in _WITH_SECRETS for unit in devices for section, key in unit.values):
        return "it has a tunnel with secrets"
    if any(unit.words("Link", "MACAddress") for unit in _units(access, ".link")):
        return "a .link file changes a MAC address"
    if any(unit.words("Match", "Host") for unit in (*networks, *devices)):
        return "its files depend on the host name"
    if _names_nics(networks, devices) and _may_have_other_names(access, network):
        return "its NICs may have other names than in the installer"
    if any(each.is_certain for each in _network_obstacles(access, network)):
        return "it would not answer at the present address"
    return ""


def _names_nics(networks: Sequence[_Unit], devices: Sequence[_Unit]) -> bool:
    virtual = {"lo", *(name for unit in devices for name in unit.words("NetDev", "Name"))}
    return any(name not in virtual for unit in networks for name in unit.words("Match", "Name"))


def _may_have_other_names(access: Access, network: RunningNetwork) -> bool:
    """A system that has the kernel's own names tells nothing about the predictable ones."""
    naming = ("Name", "NamePolicy", "AlternativeName")
    if access.renames or any(unit.words("Link", *naming) for unit in _units(access, ".link")):
        return True
    return any(link.is_nic and fnmatchcase(link.ifname, "eth[0-9]*") and not link.altnames for link in network.links)


def exposures(access: Access, network: RunningNetwork) -> Iterator[str]:
    """Yield what a system on a public address should not do."""
    if not network.login.address.is_global:
        return
    if access.passwords:
        yield "its sshd accepts passwords on a public address"
    if not access.firewall:
        yield "it has no firewall on a public address"


def static_addresses(access: Access) -> set[IpAddress]:
    return {address.ip for unit in _units(access, ".network") for address in unit.addresses}


def _sshd_obstacles(access: Access, network: RunningNetwork, user: str) -> Iterator[Obstacle]:
    login = network.login
    if not access.sshd:
        yield Obstacle("it runs no sshd", is_certain=True)
        return
    if login.port not in access.ports:
        yield Obstacle(f"its sshd does not listen on port {login.port}", is_certain=True)
    elif access.firewall and login.port not in access.open_ports:  # a rule of the user's may open it
        yield Obstacle(f"its firewall does not open port {login.port}", is_certain=False)
    wanted = {str(login.address), str(_ANYWHERE[login.address.version].network_address)}
    if access.listens and wanted.isdisjoint(each.strip("[]") for each in access.listens):
        yield Obstacle(f"its sshd does not listen on {login.address}", is_certain=False)
    if user == "root" and not access.root_login:
        yield Obstacle("its sshd does not let root log in", is_certain=True)


def _network_obstacles(access: Access, network: RunningNetwork) -> list[Obstacle]:
    found = network.find(network.login.address)
    layers = network.layers_of(found[0]) if found else []
    nics = [layer for layer in layers if layer.is_nic]
    if found is None or not nics:
        return [Obstacle(f"this login arrives at {network.login.address}, which is on no NIC", is_certain=False)]
    if access.has_other_manager:
        return [Obstacle("something else than networkd or `networking.interfaces` sets up its network", False)]
    tags = [layer.linkinfo.info_data.get("id") for layer in layers if layer.kind == "vlan"]
    tag = tags[0] if tags else None
    units = [unit for nic in nics for unit in _units_on(nic, access)]
    reached = [unit for unit in units if unit.vlan == tag]
    if not reached:
        where = f"VLAN {tag} on the NIC" if tag else "the NIC"
        return [Obstacle(f"it does not set up {where} {nics[0].permanent_mac}, which has this login", True)]
    verdicts = [list(_unit_obstacles(unit, access, network, *found)) for unit in reached]
    best = min(verdicts, key=lambda verdict: (sum(each.is_certain for each in verdict), len(verdict)))
    uses_lacp = any(layer.linkinfo.info_data.get("mode") == "802.3ad" for layer in layers)
    if uses_lacp and not any(unit.is_bonded for unit in reached):
        best.append(Obstacle("it has no bond, and the switch may expect LACP", is_certain=False))
    return best


def _unit_obstacles(
    unit: _Unit, access: Access, network: RunningNetwork, link: Link, now: Address
) -> Iterator[Obstacle]:
    address = network.login.address
    if any(own.ip == address for own in unit.addresses):
        yield from _route_obstacles(unit, access, network)
    elif not unit.is_automatic(address.version):
        others = ", ".join(str(own) for own in unit.addresses if own.version == address.version) or "none"
        yield Obstacle(f"it would not have the address {address} (its IPv{address.version} addresses: {others})", True)
    elif address.version == 6 and not is_made_from_mac(address, link.address):
        has_dhcp = bool(unit.words("Network", "DHCP"))
        yield Obstacle(f"it would not have the address {address}, and would choose another one", not has_dhcp)
    elif not now.dynamic:
        yield Obstacle(f"it would ask the network for {address}, which is a static address now", is_certain=False)


def _route_obstacles(unit: _Unit, access: Access, network: RunningNetwork) -> Iterator[Obstacle]:
    """Follow the replies to this login."""
    login, units = network.login, _units(access, ".network")
    version = login.address.version
    connected = [_Route(address.network) for each in units for address in each.addresses]
    routes = [*connected, *(route for each in units for route in each.routes)]
    fitting = [route for route in routes if login.client in route.to]
    if not fitting:
        if not unit.is_automatic(version):
            yield Obstacle(f"it would have no route back to {login.client}", is_certain=True)
        elif not _has_automatic_route(network):
            yield Obstacle(f"it would have a route back to {login.client} only if the network announces one", False)
        return
    route = max(fitting, key=lambda each: (each.to.prefixlen, -each.metric, each.via == login.gateway))
    if route.via != login.gateway:
        new, old = (f"through {via}" if via else "directly" for via in (route.via, login.gateway))
        yield Obstacle(f"it would answer {login.client} {new}, and the running system answers {old}", False)
    elif not _reaches_gateway(route, routes):
        text = f"its gateway {route.via} is outside its subnets, and lacks GatewayOnLink"
        yield Obstacle(text, is_certain=not unit.words("Network", "DHCP"))


def _reaches_gateway(route: _Route, routes: Sequence[_Route]) -> bool:
    if route.via is None or route.is_on_link or route.via.is_link_local:
        return True
    return any(each.via is None and route.via in each.to for each in routes)


def _has_automatic_route(network: RunningNetwork) -> bool:
    login = network.login
    found = network.find(login.address)
    has_lease = found is not None and any(each.dynamic and "." in each.local for each in found[0].addr_info)
    if login.address.version == 4 and has_lease:  # dhclient does not mark its routes
        return True
    return any(route.protocol in ("dhcp", "ra") for route in network.routes[login.address.version])


def _units_on(nic: Link, access: Access) -> list[_Unit]:
    """Return the units that may get a NIC, and those of the bonds, bridges and VLANs on top of it."""
    units = _units(access, ".network")
    devices = {name: unit for unit in _units(access, ".netdev") for name in unit.words("NetDev", "Name")}
    found = []
    for unit in units:  # networkd takes the first one that matches
        if not _may_match(unit, nic, devices):
            continue
        if not set(_TRUE).intersection(unit.words("Link", "Unmanaged")):
            found.append(unit)
        if unit.words("Match", "PermanentMACAddress", "MACAddress"):
            break
    visited = set()
    for below in found:  # it grows meanwhile
        for name in below.words("Network", "Bond", "Bridge", "VLAN"):
            above = next((each for each in units if _has_name(each, (name,))), None)
            if above is None or name in visited or name not in devices:
                continue
            visited.add(name)
            tags = [int(word) for word in devices[name].words("VLAN", "Id") if word.isdecimal()]
            is_bonded = below.is_bonded or name in below.words("Network", "Bond")
            found.append(replace(above, vlan=tags[0] if tags else below.vlan, is_bonded=is_bonded))
    return found


def _may_match(unit: _Unit, nic: Link, devices: dict[str, _Unit]) -> bool:
    macs = {parse_mac(word) for word in unit.words("Match", "PermanentMACAddress", "MACAddress")}
    if macs and nic.permanent_mac not in macs:
        return False
    types, patterns = unit.words("Match", "Type"), unit.words("Match", "Name")
    if (types and "ether" not in types and not types[0].startswith("!")) or unit.words("Match", "WLANInterfaceType"):
        return False
    if not patterns or patterns[0].startswith("!"):
        return True
    # A rescue system often calls the NIC eth0, and .link files give any name.
    return not all(pattern in devices or pattern == "lo" for pattern in patterns)


def _has_name(unit: _Unit, names: Sequence[str]) -> bool:
    return any(fnmatchcase(name, pattern) for name in names for pattern in unit.words("Match", "Name"))


def _units(access: Access, suffix: str) -> list[_Unit]:
    return [_parse_unit(text) for name, text in sorted(access.units.items()) if name.endswith(suffix) and text]


def _parse_unit(text: str) -> _Unit:
    """Like networkd, skip the values that are wrong."""
    sections: list[tuple[str, dict[str, str]]] = [("", {})]
    values: dict[tuple[str, str], list[str]] = defaultdict(list)
    for line in map(str.strip, text.splitlines()):
        key, has_value, value = line.partition("=")
        if line.startswith("["):
            sections.append((line.strip("[]"), {}))
        elif has_value:
            name, own = sections[-1]
            own[key.strip()] = value.strip()
            values[name, key.strip()].append(value.strip())
    unit = _Unit(values)
    for word in (*unit.words("Network", "Address"), *unit.words("Address", "Address")):
        with contextlib.suppress(ValueError):
            unit.addresses.append(ip_interface(word))
    routes = [own for name, own in sections if name == "Route"]
    routes += [{"Gateway": word} for word in unit.words("Network", "Gateway")]
    routes += [{"Destination": own["Peer"]} for name, own in sections if name == "Address" and "Peer" in own]
    for settings in routes:
        with contextlib.suppress(ValueError, KeyError):
            unit.routes.append(_parse_route(settings))
    return unit


def _parse_route(settings: dict[str, str]) -> _Route:
    via = ip_address(settings["Gateway"]) if "Gateway" in settings else None
    if via is not None and "Destination" not in settings:
        to = _ANYWHERE[via.version]
    else:
        to = ip_network(settings["Destination"], strict=False)
    return _Route(to, via, settings.get("GatewayOnLink") in _TRUE, int(settings.get("Metric", 0)))
