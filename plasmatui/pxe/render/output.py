"""Render the files of a site's boot servers, or those of selected outputs. `flake/output.py` adds the flake."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from plasmatui.inventory.inventory import BUILTIN, NO_DHCP, Inventory
from plasmatui.pxe.render import (
    dhcpd,
    dnsmasq,
    firewall,
    first_boot,
    ipxe,
    kea,
    nginx,
    nixos_server,
    squid,
    tftp,
    zones,
)
from plasmatui.pxe.render.kept_defaults import Kept, Notice, find_kept, notices
from plasmatui.pxe.render.netboot import Netboot
from plasmatui.pxe.render.site import SCRIPT, Site

SERVER = "server"
"""Directory of the PXE server's files. The path below it is the path on the server."""


@dataclass(frozen=True)
class File:
    """A rendered file.

    Attributes:
        name: of its output, as in `--only`.
        place: first directory: `server`, or that of an independent part.
        path: below the place.
    """

    name: str
    place: str
    path: str
    text: str

    @property
    def relative(self) -> str:
        return f"{self.place}/{self.path}"


@dataclass(frozen=True)
class Request:
    """Input for the rendering.

    Attributes:
        images: by profile, if a `netboot.ipxe` was given.
        pending: machines to install.
        kept: what stays as in the files that are replaced; None to look only at the inventory's flake.
    """

    inventory: Inventory
    site: Site
    images: Mapping[str, Netboot] = field(default_factory=dict)
    pending: Collection[str] = ()
    kept: Kept | None = None

    def replacing(self, *directories: Path) -> Request:
        """Return the request for files that replace those in these directories, and keep what they did."""
        kept, site = find_kept(self.inventory, directories), self.site
        authoritative, script_file = site.authoritative or kept.authoritative, site.script_file or kept.script_file
        return replace(self, kept=kept, site=replace(site, authoritative=authoritative, script_file=script_file))

    def notices(self, outputs: Collection[str]) -> list[Notice]:
        """Return what these outputs keep of the files that they replace."""
        found = notices(self.inventory, self.site, self.kept or Kept())
        return [each for each in found if not set(each.outputs).isdisjoint(outputs)]


Files = list[tuple[str, str, str]]
"""Place, path and text."""
Outputs = Mapping[str, Callable[[Request], Files]]


def _kea(request: Request) -> Files:
    return [(SERVER, "etc/kea/kea-dhcp4.conf", kea.kea(request.site))]


def _dhcpd(request: Request) -> Files:
    return [
        (SERVER, "etc/dhcp/dhcpd.conf", dhcpd.dhcpd(request.site)),
        (SERVER, "etc/default/isc-dhcp-server", dhcpd.defaults(request.site)),
    ]


def _dnsmasq(request: Request) -> Files:
    return [
        (SERVER, "etc/dnsmasq.d/pxe.conf", dnsmasq.dnsmasq(request.site)),
        (SERVER, dnsmasq.HOSTS.lstrip("/"), dnsmasq.hosts(request.site)),
    ]


def _dnsmasq_proxy(request: Request) -> Files:
    return [(SERVER, "etc/dnsmasq.d/pxe.conf", dnsmasq.dnsmasq_proxy(request.site))]


def _tftp(request: Request) -> Files:
    if request.site.tftp == "dnsmasq":
        beside = not request.site.dhcp.startswith("dnsmasq")
        return [(SERVER, "etc/dnsmasq.d/pxe.conf", dnsmasq.dnsmasq_tftp(request.site))] if beside else []
    return [
        (SERVER, f"etc/default/{request.site.tftp}", tftp.defaults(request.site)),
        (SERVER, "etc/systemd/system/pxe-tftp.service", tftp.unit(request.site)),
    ]


def _nginx(request: Request) -> Files:
    return [(SERVER, "etc/nginx/sites-available/pxe", nginx.nginx(request.site))]


def _ipxe(request: Request) -> Files:
    site, root = request.site, request.site.http_root.lstrip("/")
    return [
        (SERVER, f"{root}/{SCRIPT}", ipxe.boot_script(site, request.images, request.pending)),
        (SERVER, f"{root}/ipxe/mac-mappings.txt", ipxe.mac_mappings(site)),
    ]


def _dns(request: Request) -> Files:
    found = zones.zones(request.inventory, request.site)
    directory = zones.DIRECTORY.lstrip("/")
    files = [(SERVER, f"{directory}/db.{name}", text) for name, text in found.items()]
    return [*files, (SERVER, "etc/bind/named.conf.pxe", zones.named_conf(request.site, tuple(found)))] if found else []


def _firewall(request: Request) -> Files:
    return [
        (SERVER, "etc/nftables.d/pxe.nft", firewall.nftables(request.site)),
        (SERVER, "etc/iptables/rules.v4", firewall.iptables(request.site)),
    ]


def _squid(request: Request) -> Files:
    merges = request.inventory.render.rpm_mirrors == "merged"
    rules = [(SERVER, squid.STORE_IDS, squid.store_ids(request.site))] if merges else []
    return [(SERVER, "etc/squid/squid.conf", squid.squid(request.site, merges_mirrors=merges)), *rules]


def _nixos(request: Request) -> Files:
    return [("nixos", "pxe-server.nix", nixos_server.module(request.site))]


def _secrets(request: Request) -> Files:
    """Return the files that an installation copies besides certificates and keys, in the form of the inventory's
    `secrets`."""
    found = {node.name: first_boot.cluster_config(request.inventory, node) for node in request.inventory.nodes.values()}
    return [("secrets", f"{name}/cluster-config.json", text) for name, text in found.items() if text]


DHCP: dict[str, Callable[[Request], Files]] = {
    "kea": _kea,
    "dhcpd": _dhcpd,
    "dnsmasq": _dnsmasq,
    "dnsmasq-proxy": _dnsmasq_proxy,
}
OUTPUTS: dict[str, Callable[[Request], Files]] = {
    "dhcp": lambda request: DHCP[request.site.dhcp](request),
    "tftp": _tftp,
    "nginx": _nginx,
    "ipxe": _ipxe,
    "dns": _dns,
    "firewall": _firewall,
    "squid": _squid,
    "nixos": _nixos,
    "first-boot": _secrets,
}
OF_OWN_SERVERS = ("dhcp", "tftp", "nginx", "ipxe", "nixos")
"""Outputs that the built-in servers make needless."""


def render(request: Request, only: Collection[str] = (), outputs: Outputs = OUTPUTS) -> tuple[File, ...]:
    """Render all outputs, or the named ones. The same request and earlier flake always give the same bytes.

    Raises:
        RefusedError: a text of the inventory cannot be written in a file's language.
    """
    needless = OF_OWN_SERVERS if request.site.dhcp in (BUILTIN, NO_DHCP) else ()
    return tuple(
        File(name, place, path, text)
        for name, output in outputs.items()
        if (not only or name in only) and name not in needless
        for place, path, text in output(request)
    )
