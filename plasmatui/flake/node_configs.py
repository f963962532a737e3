"""Render the nodes' NixOS configurations: a flake with one system per node, and the netboot images of the profiles.

Only data from the inventory is rendered. The site's own files are included if they exist: `hardware.nix` and
`local.nix` beside a node's configuration, and `modules/` of the flake.
"""

from __future__ import annotations

from collections.abc import Mapping
from ipaddress import IPv4Address
from pathlib import Path

from plasmatui.flake.boot_network import with_recorded_network
from plasmatui.flake.console_password import SALT_PREFIX
from plasmatui.flake.deployed import INPUTS, PLANNED, Deployed, imports_of, look, replaced_flake
from plasmatui.flake.node_disks import installed_layout, name_of_layout, wanted_layout
from plasmatui.flake.node_networks import networkd
from plasmatui.flake.records import read_record
from plasmatui.flake.user_flake import FLEET
from plasmatui.inventory import initrd
from plasmatui.inventory.catalogue import ARCHITECTURES, DEFAULT_SSH_PORT, SERVICES
from plasmatui.inventory.disk_layouts import host_id, layout_of, misfit
from plasmatui.inventory.interfaces import has_address
from plasmatui.inventory.inventory import NO_UNIT, Inventory, Profile, Service, SshEntry
from plasmatui.inventory.openings import Opening, Openings
from plasmatui.model.node import Node
from plasmatui.nix.disks.disks import BY_ID_PREFIX
from plasmatui.pxe.render.arguments import consoles
from plasmatui.pxe.render.fingerprints import SCRIPT as FINGERPRINTS
from plasmatui.pxe.render.ipxe import RESCUE
from plasmatui.pxe.render.kept_defaults import (
    DEFAULTS_LINE,
    SSH_UNLOCK,
    Kept,
    defaults_of,
    find_kept,
    openings_of,
    site_defaults,
    static_address,
)
from plasmatui.pxe.render.nix import Value, to_nix
from plasmatui.pxe.render.quoting import NIX, Quoted, fill, header
from plasmatui.pxe.render.site import image_profiles, require_builtin_address
from plasmatui.text import clean_line

SECRETS = "/etc/nixos/secrets"
IMAGES = ("control-plane", "worker", "all-in-one", RESCUE)
"""Profiles with a special image. Others use the base image under their own name."""

_TEMPLATES = Path(__file__).parent / "templates"


def nodes_of(inventory: Inventory) -> tuple[Node, ...]:
    """Return the nodes that get NixOS and can be configured: their disks are known and fit a layout."""
    return tuple(
        node
        for node in inventory.nodes.values()
        if node.disks
        and not inventory.installer_of(node.name)
        and not misfit(layout_of(inventory, node), len(node.disks))
    )


def flake(
    inventory: Inventory,
    kept: Kept | None = None,
    installed: Mapping[str, str] | None = None,
    new_place: Path | None = None,
    observed_hosts: tuple[IPv4Address, ...] = (),
) -> dict[str, str]:
    """Return the flake's files by path. Without `kept`, they keep what those of the inventory's flake did.

    Args:
        installed: the `disko.nix` of nodes that are installed with it, whatever the deployed flake has; "" for the
            layout of the inventory.
        new_place: the directory of a flake that the inventory does not name yet.
        observed_hosts: addresses of the management host that the flake has yet to record.

    Raises:
        SiteError: the nodes would lose the addresses that the built-in servers gave them.
    """
    kept, installed = kept or find_kept(inventory, ()), installed or {}
    directory = replaced_flake(inventory, kept) or new_place
    inventory = with_recorded_network(inventory, directory)
    require_builtin_address(inventory.pxe)
    nodes = nodes_of(inventory)
    deployed = look(directory)
    folders = deployed.folders(inventory)
    profiles = tuple(dict.fromkeys((*image_profiles(inventory), RESCUE)))
    marked = header(NIX, inventory.path.name, "nodes, profiles, networks and services")
    lists: dict[str, Value] = {
        "nodes": [node.name for node in nodes],
        "profiles": list(profiles),
        "systems": _systems(inventory, nodes),
        "consoles": {profile: _image_consoles(inventory, profile) for profile in profiles},
    }
    taken = " ".join(site_defaults(inventory, kept))
    defaults = f"{DEFAULTS_LINE} {taken}\n" if taken else ""
    files = {
        "flake.nix": deployed.flake or fill(NIX, "flake.nix.j2", _TEMPLATES, inputs=INPUTS),
        FLEET: fill(NIX, "fleet.nix.j2", _TEMPLATES, header=marked),
        "inventory.nix": f"{marked}{defaults}{to_nix(lists)}\n",
    }
    # A node that has left the inventory may come back with its disks as they are.
    layouts = dict(deployed.layouts)
    recorded_hosts = read_record(directory).management_hosts if directory else ()
    openings = openings_of(inventory, kept, recorded_hosts or observed_hosts)
    for node in nodes:
        mark = "" if node.name in installed else PLANNED
        own = installed_layout(node, installed.get(node.name, deployed.layouts.get(folders[node.name], "")))
        layouts[node.name] = own or marked + mark + wanted_layout(inventory, node)
        configuration = _configuration(
            inventory, node, layouts[node.name], deployed, kept, openings, known_as=folders[node.name]
        )
        files[f"nodes/{node.name}/configuration.nix"] = configuration
    files |= {f"nodes/{name}/disko.nix": text for name, text in layouts.items()}
    for path in imports_of(*layouts.values()):
        if (_TEMPLATES / path).is_file():
            files[path] = deployed.imported.get(path) or marked + (_TEMPLATES / path).read_text("utf-8")
    if any(_unlocks_over_ssh(inventory, node, layouts[node.name], kept) for node in nodes):
        files["unlock/default.nix"] = fill(NIX, "unlock/default.nix.j2", _TEMPLATES, header=marked, initrd=initrd)
        files["unlock/unlock-disk.sh"] = marked + (_TEMPLATES / "unlock" / "unlock-disk.sh").read_text("utf-8")
    if hash_ := deployed.password_hash:
        files["emergency.nix"] = fill(NIX, "emergency.nix.j2", _TEMPLATES, header=marked, hash=hash_, salt=SALT_PREFIX)
    usual = inventory.ssh.port or DEFAULT_SSH_PORT
    files["netboot/base.nix"] = fill(
        NIX,
        "netboot/base.nix.j2",
        _TEMPLATES,
        header=marked,
        ports=sorted({usual}.union(*(_ssh_ports(inventory, node) for node in nodes))),
        fingerprints=to_nix(FINGERPRINTS),
        release=deployed.release_of(""),
    )
    for profile in profiles:
        template = f"netboot/{profile}.nix" if profile in IMAGES else "netboot/other.nix"
        files[f"netboot/{profile}.nix"] = marked + (_TEMPLATES / template).read_text("utf-8")
    return files


def _image_consoles(inventory: Inventory, profile: str) -> list[Value]:
    """Return the consoles of a profile's image. If its nodes differ, it has none, and only the boot script names them:
    Linux would write to the image's port."""
    nodes = [name for name, node in inventory.nodes.items() if profile in (node.profile, RESCUE)]
    ports = {inventory.serial_port(name) for name in nodes} or {
        inventory.profiles.get(profile, Profile("")).serial_port
    }
    return list(consoles(*ports)) if len(ports) == 1 else []


def _systems(inventory: Inventory, nodes: tuple[Node, ...]) -> dict[str, Value]:
    """Return nix's architecture names by configuration, for those that are not x86-64."""
    arms = {name: ARCHITECTURES[each.arch] for name, each in inventory.profiles.items() if each.arch != "x86-64"}
    images = {f"netboot-{name}": system for name, system in arms.items()}
    return {**{node.name: arms[node.profile] for node in nodes if node.profile in arms}, **images}


def _ssh_ports(inventory: Inventory, node: Node) -> list[int]:
    """Return the ports of a node's sshd. At another address than its own, its port may be a forwarded one."""
    own, usual = inventory.ssh_entries.get(node.name, SshEntry()), inventory.ssh.port or DEFAULT_SSH_PORT
    is_direct = own.address in ("", node.provisioning_ip, node.production_ip)
    is_direct = is_direct or has_address(inventory.interfaces.get(node.name, ()), own.address)
    return sorted({own.port or usual} if is_direct else {own.port or usual, usual})


def _unlocks_over_ssh(inventory: Inventory, node: Node, disko: str, kept: Kept) -> bool:
    """Whether a node's initrd runs sshd. Its host key comes from the inventory's `secrets`."""
    has_keys = bool(inventory.secrets or initrd.chosen_unlock(inventory, node))
    return name_of_layout(disko) == "luks" and has_keys and SSH_UNLOCK in defaults_of(inventory, node, kept)


def _has_module(inventory: Inventory, service: str, kept: Kept) -> bool:
    """Whether the nodes switch on the NixOS module that has a service's name."""
    return service in SERVICES or service in kept.modules or inventory.render.service_modules == "all"


def _configuration(
    inventory: Inventory, node: Node, disko: str, deployed: Deployed, kept: Kept, openings: Openings, *, known_as: str
) -> str:
    layout = name_of_layout(disko) or layout_of(inventory, node)
    arm = bool(_systems(inventory, (node,)).get(node.name))
    own = inventory.ssh_entries.get(node.name, SshEntry())
    user = own.user or inventory.ssh.user
    sudo = node.name not in kept.without_sudo and inventory.sudo_of(node.name)
    serial = inventory.serial_port(node.name)
    defaults = defaults_of(inventory, node, kept)
    netdevs, networks = networkd(inventory, node, static_address(inventory, node, kept))
    services = {name: _has_module(inventory, name, kept) for name in _services(inventory, node)}
    yields = known_as not in deployed.strict
    has_disk_ids = all(disk.startswith(BY_ID_PREFIX) for disk in node.disks)
    return fill(
        NIX,
        "configuration.nix.j2",
        _TEMPLATES,
        header=header(NIX, inventory.path.name, "nodes, profiles, networks and services"),
        node=node,
        yields=yields,
        smartctl=known_as not in deployed.without_smartctl,
        preference=Quoted("preference" if yields else "lib.mkDefault"),
        domain=inventory.domain,
        netdevs=to_nix(netdevs, 6) if netdevs else "",
        networks=to_nix(networks, 6),
        services=[(name, to_nix(_service(inventory, node, name), 6)) for name, ours in services.items() if ours],
        others=[Quoted(_needs(inventory.services[name])) for name, ours in services.items() if not ours],
        defaults=Quoted(" ".join((DEFAULTS_LINE, *defaults))),
        unlock=_unlocks_over_ssh(inventory, node, disko, kept),
        emergency=bool(deployed.password_hash),
        rules=_rules(inventory, node, openings),
        syslog=inventory.policy.syslog,
        host_id=deployed.host_id_of(known_as) or host_id(node.name) if layout == "zfs" else "",
        pool_by_partition=not has_disk_ids and not deployed.seeks_pool_by_id(known_as),
        mirrored=layout == "raid1" or "mirrorBoot = true" in disko,
        user=user if user != "root" else "",
        sudo=sudo,
        doas=str(sudo).endswith("doas"),
        ports=_ssh_ports(inventory, node),
        arm=arm,
        only_keys=node.name in inventory.interfaces,
        consoles=to_nix(list(consoles(serial)), 6),
        serial_unit=int(serial.device.removeprefix("ttyS")) if serial.device.startswith("ttyS") else 0,
        serial_speed=serial.speed,
        secrets=SECRETS,
        release=deployed.release_of(known_as),
    )


def _services(inventory: Inventory, node: Node) -> tuple[str, ...]:
    profile = inventory.profiles.get(node.profile)
    known = (name for name in (profile.services if profile else ()) if name in inventory.services)
    return tuple(name for name in known if inventory.services[name].kind != "hooks")  # hooks run on this host


def left_to_the_site(inventory: Inventory, kept: Kept | None = None) -> list[str]:
    """Return what the site's modules must bring, for each service of a rendered node that is not the platform's."""
    names = dict.fromkeys(name for node in nodes_of(inventory) for name in _services(inventory, node))
    return [_needs(inventory.services[name]) for name in names if not _has_module(inventory, name, kept or Kept())]


def _needs(service: Service) -> str:
    if service.kind in ("kubernetes", "slurm", "ceph"):
        needs = f"services.{service.kind}, and its ports in the firewall"
    else:
        needs = "the service" if service.unit == NO_UNIT else f"the unit {service.unit_name}"
        needs += f", listening on port {service.port}" if service.port else ""
    return clean_line(f"{service.name}: {needs}")


def _service(inventory: Inventory, node: Node, name: str) -> dict[str, Value]:
    """Return the options of the module of one of the platform's services. NixOS's own modules have other options."""
    service = inventory.services[name]
    own = f"{node.name}.{inventory.domain}" if inventory.domain else node.name
    settings: dict[str, Value] = {
        "node_id": node.name,
        "cluster_name": inventory.cluster,
        "tls": {
            "cert_path": f"{SECRETS}/{node.name}-cert.pem",
            "key_path": f"{SECRETS}/{node.name}-key.pem",
            "ca_path": f"{SECRETS}/ca-cert.pem",
        },
    }
    # Use the name in the certificate, which need not contain `localhost`.
    if name == "flaredb":
        settings["chainfire_endpoint"] = f"https://{own}:{inventory.services['chainfire'].port}"
    if name == "iam":
        settings["flaredb_endpoint"] = f"https://{own}:{inventory.services['flaredb'].port}"
    found: dict[str, Value] = {"enable": True, "port": service.port}
    if service.raft_port is not None:
        found["raftPort"] = service.raft_port
    if service.gossip_port is not None:
        found["gossipPort"] = service.gossip_port
    return {**found, "settings": settings}


def _rules(inventory: Inventory, node: Node, openings: Openings) -> tuple[Quoted, ...]:
    """Return the nftables rules that open the node's services."""
    return tuple(Quoted(rule_text(each)) for each in openings.of(services_of(inventory, node)))


def services_of(inventory: Inventory, node: Node) -> list[Service]:
    return [inventory.services[name] for name in _services(inventory, node)]


def rule_text(opening: Opening) -> str:
    sources, ports = (", ".join(map(str, each)) for each in (opening.sources, opening.ports))
    return f"ip saddr {{ {sources} }} {opening.protocol} dport {ports if opening.is_dns else f'{{ {ports} }}'} accept"
