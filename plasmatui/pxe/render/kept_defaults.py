"""Keep the behaviour of files that an earlier version rendered, where a default has changed since.

The inventory decides. Where it is silent, the file that is replaced does; the new default is only for new files. A kept
behaviour is written again, so the next rendering finds it too.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from ipaddress import IPv4Address
from pathlib import Path
from typing import Final

from plasmatui.base.files import read_text_or_empty
from plasmatui.inventory import initrd
from plasmatui.inventory.catalogue import SERVICES
from plasmatui.inventory.disk_layouts import layout_of
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.machines import BootWay
from plasmatui.inventory.openings import Openings
from plasmatui.inventory.ranges import fold
from plasmatui.model.node_entry import Node
from plasmatui.pxe.addresses import StaticAddress, static_address_of
from plasmatui.pxe.render.quoting import GENERATED_MARKER
from plasmatui.pxe.render.site import BOOT_SCRIPT_PATH, HTTP_PREFIX, PxeSite

STATIC_ADDRESS_FLAG, SSH_UNLOCK_FLAG, ISOLATION_FLAG = "static-address", "ssh-unlock", "isolation"
DEFAULTS_LINE: Final = "# plasmatui-defaults:"
"""Lists in a node's configuration which of these it has taken on. Its settings cannot show that: a new file has no
static address either, as long as the node's address is not known. Isolation holds for a whole site, so the flake's
`inventory.nix` lists it too."""

SSH_ADDRESSES_FLAG: Final = "ssh-addresses"
"""In the `DEFAULTS_LINE` of `inventory.nix`: isolation admits each node's `ssh.address`."""

_MODULE_FILE: Final = ("nixos", "pxe-server.nix")
_DHCP_FILES: Final = ("etc/kea/kea-dhcp4.conf", "etc/dhcp/dhcpd.conf", "etc/dnsmasq.d/pxe.conf")
_NGINX_FILE: Final = "etc/nginx/sites-available/pxe"
_AUTHORITATIVE_RE: Final = re.compile(
    r'(?m)^\s*(?:"?authoritative"?\s*[:=]\s*true|authoritative;|dhcp-authoritative$|"?dhcp-authoritative"? = (?!false))'
)
_PROXY_PASS_RE: Final = re.compile(r"\bproxy_pass\b|\bproxyPass\b")
_SERVICE_MODULE_RE: Final = re.compile(r'lib\.optionalAttrs \(options\.services \? "([^"]+)"\)')
_LUKS_LAYOUT_FILE: Final = "disko/luks.nix"


@dataclass(frozen=True)
class KeptDefaults:
    """The old defaults that stay in effect because the earlier files had them.

    Attributes:
        authoritative: DHCP serves every device. script_file: nginx serves the boot script as a file.
        service_modules: services beside the platform's whose NixOS modules are switched on.
        dhcp_only_nodes, console_unlock_nodes: nodes without a static address, and without SSH in their initrd.
        nodes_without_sudo: nodes whose login has no right to use sudo.
        has_open_firewall: the site's nodes open all their ports to all networks, and so do those that are added.
        ignores_ssh_addresses: isolation does not admit the nodes' `ssh.address`.
        flake_directories: the directories in which the flake that is replaced may be, the most likely first.
    """

    authoritative: bool = False
    script_file: bool = False
    service_modules: frozenset[str] = frozenset()
    dhcp_only_nodes: frozenset[str] = frozenset()
    console_unlock_nodes: frozenset[str] = frozenset()
    flake_directories: tuple[Path, ...] = ()
    nodes_without_sudo: frozenset[str] = frozenset()
    has_open_firewall: bool = False
    ignores_ssh_addresses: bool = False


@dataclass(frozen=True)
class KeptDefaultNotice:
    """A notice that some outputs keep an old default, with the key and value that select the new one."""

    outputs: tuple[str, ...]
    old_behaviour: str
    key: str
    value: str
    new_behaviour: str

    def __str__(self) -> str:
        return (
            f"Kept from the earlier files: {self.old_behaviour}. With `{self.key}: {self.value}`, {self.new_behaviour}."
        )


def find_kept_defaults(inventory: Inventory, directories: Collection[Path]) -> KeptDefaults:
    """Read the files that a rendering replaces: those in `directories`, and those of the inventory's flake.

    Args:
        directories: each was rendered into, or is the root of a server, or a flake.
    """
    module = _read_rendered_texts(directories, *_MODULE_FILE)
    dhcp = [*module, *(text for path in _DHCP_FILES for text in _read_rendered_texts(directories, "server", path))]
    nginx = [*module, *_read_rendered_texts(directories, "server", _NGINX_FILE)]
    flakes = [*directories, *filter(None, (inventory.flake_directory,))]
    systems = {
        name: _read_rendered_texts(flakes, "flake", f"nodes/{name}/configuration.nix") for name in inventory.nodes
    }
    modules = {name for texts in systems.values() for text in texts for name in _SERVICE_MODULE_RE.findall(text)}
    choices = inventory.render
    places = (inventory.flake_directory, *(each for top in directories for each in (top / "flake", top)))
    return KeptDefaults(
        flake_directories=tuple(filter(None, places)),
        has_open_firewall=not choices.firewall and _has_open_firewall(inventory, flakes),
        ignores_ssh_addresses=not choices.ssh_addresses and _ignores_ssh_addresses(flakes),
        authoritative=not inventory.pxe.authoritative_given and any(map(_AUTHORITATIVE_RE.search, dhcp)),
        script_file=not choices.boot_script and any(map(_serves_script_file, nginx)),
        service_modules=frozenset(
            () if choices.service_modules else modules & inventory.services.keys() - SERVICES.keys()
        ),
        dhcp_only_nodes=frozenset(
            name
            for name, texts in systems.items()
            # Without DHCP, as with `boot: cd`, or without any network, there is nothing that worked.
            if not choices.address
            and inventory.boot_way(name) is not BootWay.CD
            and any(
                "DHCP = " in text.replace("useDHCP", "") for text in _texts_without_default(STATIC_ADDRESS_FLAG, texts)
            )
        ),
        console_unlock_nodes=frozenset(
            name
            for name, texts in systems.items()
            if any(_texts_without_default(SSH_UNLOCK_FLAG, texts))
            and not initrd.chosen_unlock(inventory, inventory.nodes[name])
            and any(
                _LUKS_LAYOUT_FILE in text for text in _read_rendered_texts(flakes, "flake", f"nodes/{name}/disko.nix")
            )
        ),
        nodes_without_sudo=frozenset(
            name
            for name, texts in systems.items()
            if inventory.sudo_is_optional(name) and any("isNormalUser" in t and "trusted-users" not in t for t in texts)
        ),
    )


def configured_static_address(inventory: Inventory, node: Node, kept: KeptDefaults) -> StaticAddress | None:
    """Return the provisioning address that a node's configuration sets, if any."""
    if STATIC_ADDRESS_FLAG not in adopted_node_defaults(inventory, node, kept):
        return None
    return static_address_of(inventory, node)


def adopted_node_defaults(inventory: Inventory, node: Node, kept: KeptDefaults) -> tuple[str, ...]:
    """Return the newer defaults that a node's configuration takes on, for `DEFAULTS_LINE`."""
    taken = {
        STATIC_ADDRESS_FLAG: inventory.render.address != "dhcp" and node.name not in kept.dhcp_only_nodes,
        SSH_UNLOCK_FLAG: initrd.chosen_unlock(inventory, node) != initrd.ON_CONSOLE
        and node.name not in kept.console_unlock_nodes,
        ISOLATION_FLAG: is_isolated(inventory, kept),
    }
    return tuple(name for name, is_taken in taken.items() if is_taken)


def is_isolated(inventory: Inventory, kept: KeptDefaults) -> bool:
    return inventory.render.firewall != "open" and not kept.has_open_firewall


def adopted_site_defaults(inventory: Inventory, kept: KeptDefaults) -> tuple[str, ...]:
    """Return the newer defaults that the flake's `inventory.nix` takes on, for `DEFAULTS_LINE`."""
    if not is_isolated(inventory, kept):
        return ()
    if inventory.render.ssh_addresses == "ignored" or kept.ignores_ssh_addresses:
        return (ISOLATION_FLAG,)
    return (ISOLATION_FLAG, SSH_ADDRESSES_FLAG)


def firewall_openings_of(
    inventory: Inventory, kept: KeptDefaults, observed_hosts: Iterable[IPv4Address] = ()
) -> Openings:
    defaults = adopted_site_defaults(inventory, kept)
    return Openings(
        inventory,
        isolated=ISOLATION_FLAG in defaults,
        observed_hosts=observed_hosts,
        ssh_addresses=SSH_ADDRESSES_FLAG in defaults,
    )


def kept_default_notices(inventory: Inventory, site: PxeSite, kept: KeptDefaults) -> Iterator[KeptDefaultNotice]:
    """Yield a notice for each old default that was kept, if the new default would have made a difference."""
    if kept.authoritative and site.dhcp in ("kea", "dhcpd", "dnsmasq"):
        new = "it answers only nodes and booting firmware"
        yield KeptDefaultNotice(
            ("dhcp", "nixos"), "the DHCP server serves every device", "pxe.authoritative", "false", new
        )
    if kept.script_file and site.boot_service:
        new = "it asks the boot service, where every node is pending until `plasmatui serve installed @all`"
        yield KeptDefaultNotice(
            ("nginx", "nixos"), "nginx serves the boot script as a file", "render.boot_script", "service", new
        )
    yield from kept_flake_default_notices(inventory, kept)


def kept_flake_default_notices(inventory: Inventory, kept: KeptDefaults) -> Iterator[KeptDefaultNotice]:
    """Yield those of the `kept_default_notices` that concern the nodes' configurations."""
    if kept.service_modules:
        old = f"the nodes switch on the NixOS module of {', '.join(sorted(kept.service_modules))}"
        yield KeptDefaultNotice(
            ("flake",), old, "render.service_modules", "platform", "modules/ or local.nix must do that"
        )
    if kept.nodes_without_sudo:
        old = f"{inventory.ssh.user} may not use sudo on {fold(kept.nodes_without_sudo)}"
        yield KeptDefaultNotice(("flake",), old, "ssh.sudo", "true", "it may, which updates need")
    if kept.has_open_firewall and _openings_differ(inventory, kept):
        old = "the nodes open raft, gossip and their stores to all networks"
        yield KeptDefaultNotice(
            ("flake",), old, "render.firewall", "isolated", "only the cluster and its management hosts get in"
        )
    if kept.ignores_ssh_addresses and is_isolated(inventory, kept) and _openings_differ(inventory, kept):
        old = "the firewall blocks members that connect from their ssh.address"
        yield KeptDefaultNotice(("flake",), old, "render.ssh_addresses", "admitted", "they reach each other there")
    nodes = inventory.nodes.values()
    if dhcp_nodes := [
        node.name for node in nodes if node.name in kept.dhcp_only_nodes and static_address_of(inventory, node)
    ]:
        old = f"the address of {fold(dhcp_nodes)} comes only by DHCP"
        yield KeptDefaultNotice(("flake",), old, "render.address", "static", "it also stays while this host is off")
    locked = [node for node in nodes if node.name in kept.console_unlock_nodes and layout_of(inventory, node) == "luks"]
    for profile in dict.fromkeys(node.profile for node in locked):
        old = (
            f"the disk of {fold([node.name for node in locked if node.profile == profile])} is unlocked on the console"
        )
        yield KeptDefaultNotice(("flake",), old, f"profiles.{profile}.disk_unlock", "ssh", "reboots need nobody")


def _read_rendered_texts(directories: Iterable[Path], place: str, path: str) -> list[str]:
    """Return the texts of a rendered file, wherever it is found. A site's own file of that name is not replaced."""
    found = (
        read_text_or_empty(each) for directory in directories for each in (directory / place / path, directory / path)
    )
    return [text for text in found if GENERATED_MARKER in text or DEFAULTS_LINE in text]


def _has_open_firewall(inventory: Inventory, flakes: Collection[Path]) -> bool:
    """Whether a flake was generated before, and without isolation. Any of its files may be edited or missing."""
    paths = ("inventory.nix", "netboot/base.nix", *(f"nodes/{name}/configuration.nix" for name in inventory.nodes))
    texts = [text for path in paths for text in _read_rendered_texts(flakes, "flake", path)]
    return bool(texts) and list(_texts_without_default(ISOLATION_FLAG, texts)) == texts


def _ignores_ssh_addresses(flakes: Collection[Path]) -> bool:
    texts = _read_rendered_texts(flakes, "flake", "inventory.nix")
    return any(has_adopted_default(ISOLATION_FLAG, text) for text in _texts_without_default(SSH_ADDRESSES_FLAG, texts))


def _openings_differ(inventory: Inventory, kept: KeptDefaults) -> bool:
    """Whether a newly generated flake would have different firewall rules than the kept defaults give."""
    names = {name for node in inventory.nodes for name in inventory.profile_of(node).services}
    services = [service for name, service in inventory.services.items() if name in names]
    return Openings(inventory, isolated=True).of(services) != firewall_openings_of(inventory, kept).of(services)


def _serves_script_file(text: str) -> bool:
    return bool(_PROXY_PASS_RE.search(text)) and f"= {HTTP_PREFIX}{BOOT_SCRIPT_PATH}" not in text


def _texts_without_default(default: str, texts: Iterable[str]) -> Iterator[str]:
    """Yield the configuration texts that have not adopted this newer default."""
    return (text for text in texts if not has_adopted_default(default, text))


def has_adopted_default(default: str, text: str) -> bool:
    return default in text.partition(DEFAULTS_LINE)[2].partition("\n")[0].split()
