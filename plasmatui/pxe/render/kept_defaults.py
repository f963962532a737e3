"""Keep what the files of an earlier version did, where a default has changed since.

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

from plasmatui.inventory import initrd
from plasmatui.inventory.catalogue import SERVICES
from plasmatui.inventory.disk_layouts import layout_of
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.machines import BootWay
from plasmatui.inventory.openings import Openings
from plasmatui.inventory.ranges import fold
from plasmatui.model.node import Node
from plasmatui.pxe.addresses import OwnAddress, own_address
from plasmatui.pxe.render.quoting import GENERATED
from plasmatui.pxe.render.site import HTTP_PREFIX, SCRIPT, Site

STATIC_ADDRESS, SSH_UNLOCK, ISOLATION = "static-address", "ssh-unlock", "isolation"
DEFAULTS_LINE: Final = "# plasmatui-defaults:"
"""Lists in a node's configuration which of these it has taken on. Its settings cannot show that: a new file has no
static address either, as long as the node's address is not known. Isolation holds for a whole site, so the flake's
`inventory.nix` lists it too."""

SSH_ADDRESSES: Final = "ssh-addresses"
"""In the `DEFAULTS_LINE` of `inventory.nix`: isolation admits each node's `ssh.address`."""

_MODULE_FILE: Final = ("nixos", "pxe-server.nix")
_DHCP_FILES: Final = ("etc/kea/kea-dhcp4.conf", "etc/dhcp/dhcpd.conf", "etc/dnsmasq.d/pxe.conf")
_NGINX_FILE: Final = "etc/nginx/sites-available/pxe"
_AUTHORITATIVE: Final = re.compile(
    r'(?m)^\s*(?:"?authoritative"?\s*[:=]\s*true|authoritative;|dhcp-authoritative$|"?dhcp-authoritative"? = (?!false))'
)
_FORWARDS: Final = re.compile(r"\bproxy_pass\b|\bproxyPass\b")
_MODULE: Final = re.compile(r'lib\.optionalAttrs \(options\.services \? "([^"]+)"\)')
_LUKS: Final = "disko/luks.nix"
_LONGEST: Final = 1 << 20


@dataclass(frozen=True)
class Kept:
    """What stays as earlier files had it.

    Attributes:
        authoritative: DHCP serves every device. script_file: nginx serves the boot script as a file.
        modules: services beside the platform's whose NixOS modules are switched on.
        dhcp_only, console_unlock: nodes without a static address, and without SSH in their initrd.
        without_sudo: nodes whose login has no right to use sudo.
        open_firewall: the site's nodes open all their ports to all networks, and so do those that are added.
        without_ssh_addresses: isolation does not admit the nodes' `ssh.address`.
        flakes: the directories in which the flake that is replaced may be, the most likely first.
    """

    authoritative: bool = False
    script_file: bool = False
    modules: frozenset[str] = frozenset()
    dhcp_only: frozenset[str] = frozenset()
    console_unlock: frozenset[str] = frozenset()
    flakes: tuple[Path, ...] = ()
    without_sudo: frozenset[str] = frozenset()
    open_firewall: bool = False
    without_ssh_addresses: bool = False


@dataclass(frozen=True)
class Notice:
    """A behaviour that was kept in some outputs, with the key and value that choose the new one."""

    outputs: tuple[str, ...]
    kept: str
    key: str
    value: str
    otherwise: str

    def __str__(self) -> str:
        return f"Kept from the earlier files: {self.kept}. With `{self.key}: {self.value}`, {self.otherwise}."


def find_kept(inventory: Inventory, directories: Collection[Path]) -> Kept:
    """Read the files that a rendering replaces: those in `directories`, and those of the inventory's flake.

    Args:
        directories: each was rendered into, or is the root of a server, or a flake.
    """
    module = _texts(directories, *_MODULE_FILE)
    dhcp = [*module, *(text for path in _DHCP_FILES for text in _texts(directories, "server", path))]
    nginx = [*module, *_texts(directories, "server", _NGINX_FILE)]
    flakes = [*directories, *filter(None, (inventory.flake_directory,))]
    systems = {name: _texts(flakes, "flake", f"nodes/{name}/configuration.nix") for name in inventory.nodes}
    modules = {name for texts in systems.values() for text in texts for name in _MODULE.findall(text)}
    choices = inventory.render
    places = (inventory.flake_directory, *(each for top in directories for each in (top / "flake", top)))
    return Kept(
        flakes=tuple(filter(None, places)),
        open_firewall=not choices.firewall and _has_open_firewall(inventory, flakes),
        without_ssh_addresses=not choices.ssh_addresses and _ignores_ssh_addresses(flakes),
        authoritative=not inventory.pxe.authoritative_given and any(map(_AUTHORITATIVE.search, dhcp)),
        script_file=not choices.boot_script and any(map(_serves_script_file, nginx)),
        modules=frozenset(() if choices.service_modules else modules & inventory.services.keys() - SERVICES.keys()),
        dhcp_only=frozenset(
            name
            for name, texts in systems.items()
            # Without DHCP, as with `boot: cd`, or without any network, there is nothing that worked.
            if not choices.address
            and inventory.boot_way(name) is not BootWay.CD
            and any("DHCP = " in text.replace("useDHCP", "") for text in _lacking(STATIC_ADDRESS, texts))
        ),
        console_unlock=frozenset(
            name
            for name, texts in systems.items()
            if any(_lacking(SSH_UNLOCK, texts))
            and not initrd.chosen_unlock(inventory, inventory.nodes[name])
            and any(_LUKS in text for text in _texts(flakes, "flake", f"nodes/{name}/disko.nix"))
        ),
        without_sudo=frozenset(
            name
            for name, texts in systems.items()
            if inventory.sudo_is_optional(name) and any("isNormalUser" in t and "trusted-users" not in t for t in texts)
        ),
    )


def static_address(inventory: Inventory, node: Node, kept: Kept) -> OwnAddress | None:
    """Return the provisioning address that a node's configuration sets, if any."""
    if STATIC_ADDRESS not in defaults_of(inventory, node, kept):
        return None
    return own_address(inventory, node)


def defaults_of(inventory: Inventory, node: Node, kept: Kept) -> tuple[str, ...]:
    """Return the newer defaults that a node's configuration takes on, for `DEFAULTS_LINE`."""
    taken = {
        STATIC_ADDRESS: inventory.render.address != "dhcp" and node.name not in kept.dhcp_only,
        SSH_UNLOCK: initrd.chosen_unlock(inventory, node) != initrd.ON_CONSOLE and node.name not in kept.console_unlock,
        ISOLATION: is_isolated(inventory, kept),
    }
    return tuple(name for name, is_taken in taken.items() if is_taken)


def is_isolated(inventory: Inventory, kept: Kept) -> bool:
    return inventory.render.firewall != "open" and not kept.open_firewall


def site_defaults(inventory: Inventory, kept: Kept) -> tuple[str, ...]:
    """Same as `defaults_of`, for the flake's `inventory.nix`."""
    if not is_isolated(inventory, kept):
        return ()
    if inventory.render.ssh_addresses == "ignored" or kept.without_ssh_addresses:
        return (ISOLATION,)
    return (ISOLATION, SSH_ADDRESSES)


def openings_of(inventory: Inventory, kept: Kept, observed_hosts: Iterable[IPv4Address] = ()) -> Openings:
    defaults = site_defaults(inventory, kept)
    return Openings(
        inventory,
        isolated=ISOLATION in defaults,
        observed_hosts=observed_hosts,
        ssh_addresses=SSH_ADDRESSES in defaults,
    )


def notices(inventory: Inventory, site: Site, kept: Kept) -> Iterator[Notice]:
    """Yield what was kept, as far as the new default would have made a difference."""
    if kept.authoritative and site.dhcp in ("kea", "dhcpd", "dnsmasq"):
        new = "it answers only nodes and booting firmware"
        yield Notice(("dhcp", "nixos"), "the DHCP server serves every device", "pxe.authoritative", "false", new)
    if kept.script_file and site.boot_service:
        new = "it asks the boot service, where every node is pending until `plasmatui serve installed @all`"
        yield Notice(("nginx", "nixos"), "nginx serves the boot script as a file", "render.boot_script", "service", new)
    yield from flake_notices(inventory, kept)


def flake_notices(inventory: Inventory, kept: Kept) -> Iterator[Notice]:
    """Yield those of the `notices` that concern the nodes' configurations."""
    if kept.modules:
        old = f"the nodes switch on the NixOS module of {', '.join(sorted(kept.modules))}"
        yield Notice(("flake",), old, "render.service_modules", "platform", "modules/ or local.nix must do that")
    if kept.without_sudo:
        old = f"{inventory.ssh.user} may not use sudo on {fold(kept.without_sudo)}"
        yield Notice(("flake",), old, "ssh.sudo", "true", "it may, which updates need")
    if kept.open_firewall and _openings_differ(inventory, kept):
        old = "the nodes open raft, gossip and their stores to all networks"
        yield Notice(("flake",), old, "render.firewall", "isolated", "only the cluster and its management hosts get in")
    if kept.without_ssh_addresses and is_isolated(inventory, kept) and _openings_differ(inventory, kept):
        old = "the firewall blocks members that connect from their ssh.address"
        yield Notice(("flake",), old, "render.ssh_addresses", "admitted", "they reach each other there")
    nodes = inventory.nodes.values()
    if asking := [node.name for node in nodes if node.name in kept.dhcp_only and own_address(inventory, node)]:
        old = f"the address of {fold(asking)} comes only by DHCP"
        yield Notice(("flake",), old, "render.address", "static", "it also stays while this host is off")
    locked = [node for node in nodes if node.name in kept.console_unlock and layout_of(inventory, node) == "luks"]
    for profile in dict.fromkeys(node.profile for node in locked):
        old = (
            f"the disk of {fold([node.name for node in locked if node.profile == profile])} is unlocked on the console"
        )
        yield Notice(("flake",), old, f"profiles.{profile}.disk_unlock", "ssh", "reboots need nobody")


def text_of(path: Path) -> str:
    """Return the exact text of a deployed file, or "" if it cannot be read."""
    try:
        if not path.is_file():  # a pipe would block
            return ""
        with path.open(encoding="utf-8", errors="surrogateescape", newline="") as file:
            return file.read(_LONGEST)
    except OSError:
        return ""


def _texts(directories: Iterable[Path], place: str, path: str) -> list[str]:
    """Return the texts of a rendered file, wherever it is found. A site's own file of that name is not replaced."""
    found = (text_of(each) for directory in directories for each in (directory / place / path, directory / path))
    return [text for text in found if GENERATED in text or DEFAULTS_LINE in text]


def _has_open_firewall(inventory: Inventory, flakes: Collection[Path]) -> bool:
    """Whether a flake was generated before, and without isolation. Any of its files may be edited or missing."""
    paths = ("inventory.nix", "netboot/base.nix", *(f"nodes/{name}/configuration.nix" for name in inventory.nodes))
    texts = [text for path in paths for text in _texts(flakes, "flake", path)]
    return bool(texts) and list(_lacking(ISOLATION, texts)) == texts


def _ignores_ssh_addresses(flakes: Collection[Path]) -> bool:
    texts = _texts(flakes, "flake", "inventory.nix")
    return any(has_default(ISOLATION, text) for text in _lacking(SSH_ADDRESSES, texts))


def _openings_differ(inventory: Inventory, kept: Kept) -> bool:
    """Whether a new flake would get other firewall rules."""
    names = {name for node in inventory.nodes for name in inventory.profile_of(node).services}
    services = [service for name, service in inventory.services.items() if name in names]
    return Openings(inventory, isolated=True).of(services) != openings_of(inventory, kept).of(services)


def _serves_script_file(text: str) -> bool:
    return bool(_FORWARDS.search(text)) and f"= {HTTP_PREFIX}{SCRIPT}" not in text


def _lacking(default: str, texts: Iterable[str]) -> Iterator[str]:
    """Yield the configurations that have not taken on a default."""
    return (text for text in texts if not has_default(default, text))


def has_default(default: str, text: str) -> bool:
    return default in text.partition(DEFAULTS_LINE)[2].partition("\n")[0].split()
