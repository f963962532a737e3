"""Render the configuration of dnsmasq: as the DHCP server of the provisioning network, or as proxyDHCP beside
another one.

As DHCP server it selects boot files with `dhcp-boot`, as proxy with `pxe-service`; using both would enable PXE menus.
If several `dhcp-boot` lines match, dnsmasq chooses by position, so the tags exclude each other. Settings are `(key,
value)` pairs, which the NixOS module uses as well. Needs dnsmasq 2.76 or later.
"""

from __future__ import annotations

import re

from plasmatui.pxe.render import arch
from plasmatui.pxe.render.arch import BIOS
from plasmatui.pxe.render.quoting import BARE, DNSMASQ, RefusedError, header
from plasmatui.pxe.render.site import TFTP_PORTS, Loader, Site, Subnet

HOSTS = "/etc/dnsmasq-pxe.hosts"
"""File of reservations. It is not in /etc/dnsmasq.d, where all files are read as configuration. SIGHUP reloads it."""

BOOTS = "boots"
"""Tag of firmware and iPXE."""

Lines = list[tuple[str, str]]
"""Keys and values; the value is empty for a flag."""


def dnsmasq(site: Site) -> str:
    """The main file of the DHCP server."""
    return _text(site, full(site), "pxe, networks.provisioning and nodes")


def dnsmasq_proxy(site: Site) -> str:
    """The main file of the proxy."""
    return _text(site, proxy(site), "pxe and networks.provisioning")


def hosts(site: Site) -> str:
    """The file of reservations, `dhcp-hostsfile`."""
    lines = [
        ",".join((*machine.macs, str(machine.address), _host(machine.name)))
        for subnet in site.subnets
        for machine in subnet.reserved
    ]
    lines += [",".join((*each.macs, _host(each.name))) for each in site.unreserved]
    return header(DNSMASQ, site.source, "nodes") + "".join(f"{line}\n" for line in lines)


def misread(name: str) -> bool:
    """Whether dnsmasq would read a host's name as a lease time or a keyword (dnsmasq(8), `--dhcp-host`)."""
    return name in ("ignore", "infinite") or re.fullmatch(r"[0-9]+[smhdwSMHDW]?", name) is not None


def _host(name: str) -> str:
    if misread(name) or not BARE.fullmatch(name) or re.search(r"[:=/]", name):
        raise RefusedError(name, DNSMASQ.name, "it would not be taken for a host's name")
    return name


def full(site: Site, hosts_file: str = HOSTS) -> Lines:
    """Return the settings as the network's DHCP server."""
    lines: Lines = [
        *_common(site),
        # An authoritative server answers a device that wants to keep another server's address with a NAK.
        ("dhcp-authoritative", "") if site.authoritative else ("dhcp-ignore", f"tag:!known,tag:!{BOOTS}"),
        *boot_tags(),
        # Send the boot file's name in the fixed field: old ROMs do not read it from the options.
        ("dhcp-no-override", ""),
        # Firmware, iPXE and the system send different client ids. Use the MAC address, so that all get the same lease.
        ("dhcp-ignore-clid", ""),
        ("dhcp-hostsfile", value(hosts_file)),
        *[line for subnet in site.subnets for line in _subnet(site, subnet)],
        *_ipxe_tags(site),
        ("dhcp-vendorclass", f"set:http,{arch.HTTP_CLIENT}"),
        ("dhcp-vendorclass", f"set:pxe,{arch.PXE_CLIENT}"),
        ("dhcp-match", "set:arch,93"),
    ]
    if site.domain:
        lines.append(("domain", value(site.domain)))
    for loader in site.loaders:
        lines += _loader(site, loader)
    lines.append(("dhcp-boot", value("tag:ipxe", site.script_url, "", str(site.server))))
    lines.append(("dhcp-option", f"tag:ipxe,encap:{arch.ENCAPSULATED},{arch.NO_PXEDHCP},1b"))
    return lines + _tftp(site)


def proxy(site: Site) -> Lines:
    """Return the settings beside another DHCP server: boot data only, no addresses. UEFI HTTP boot is not supported,
    because its clients expect the URL in the same answer as the address."""
    lines = _common(site)
    network = site.subnets[0].network
    lines.append(("dhcp-range", f"{network.network_address},proxy,{network.netmask}"))
    lines += _ipxe_tags(site)
    server = str(site.server)
    for loader in site.loaders:
        for code in loader.architecture.pxe:
            title = loader.architecture.title
            lines.append(("pxe-service", value("tag:!ipxe", str(code), f"iPXE for {title}", loader.file, server)))
            lines.append(("pxe-service", value("tag:ipxe", str(code), "boot script", site.script_url, server)))
    return lines + _tftp(site)


def tftp_only(site: Site) -> Lines:
    """Return the settings as TFTP server beside another DHCP server on the same host."""
    return [("port", "0"), ("interface", value(site.interface)), ("bind-dynamic", ""), *_tftp(site)]


def dnsmasq_tftp(site: Site) -> str:
    """The main file of the TFTP server."""
    return _text(site, tftp_only(site), "pxe.tftp")


def _common(site: Site) -> Lines:
    """Return the common settings: no DNS, and only this interface, so that other servers can use the others."""
    return [("port", "0"), ("interface", value(site.interface)), ("bind-dynamic", ""), ("log-dhcp", "")]


def boot_tags() -> Lines:
    """Return the settings for the tag `BOOTS`."""
    return [("dhcp-vendorclass", f"set:{BOOTS},{name}") for name in (arch.PXE_CLIENT, arch.HTTP_CLIENT)] + [
        ("dhcp-userclass", f"set:{BOOTS},{arch.IPXE_CLASS}"),
        ("dhcp-match", f"set:{BOOTS},{arch.ENCAPSULATED}"),
        ("dhcp-match", f"set:{BOOTS},93"),
    ]


def _ipxe_tags(site: Site) -> Lines:
    if site.replaces_plain_ipxe:
        # dnsmasq looks for this byte anywhere in the option, so it also finds it in a PCI id such as Broadcom's 14e4.
        return [("dhcp-match", f"set:ipxe,{arch.ENCAPSULATED},{arch.HAS_HTTPS}")]
    return [
        ("dhcp-userclass", f"set:ipxe,{arch.IPXE_CLASS}"),
        ("dhcp-match", f"set:ipxe,{arch.ENCAPSULATED}"),
    ]


def _subnet(site: Site, subnet: Subnet) -> Lines:
    tag, mask, lease = f"net{subnet.number}", subnet.network.netmask, site.lease.default
    span = f"{subnet.network.network_address},static" if subnet.pool is None else f"{subnet.pool[0]},{subnet.pool[1]}"
    lines: Lines = [("dhcp-range", f"set:{tag},{span},{mask},{lease}")]
    # With an empty value, dnsmasq does not announce itself as router or name server.
    gateway = "" if subnet.gateway is None else f",{subnet.gateway}"
    lines.append(("dhcp-option", f"tag:{tag},option:router{gateway}"))
    dns = "".join(f",{address}" for address in subnet.dns)
    lines.append(("dhcp-option", f"tag:{tag},option:dns-server{dns}"))
    return lines


def _loader(site: Site, loader: Loader) -> Lines:
    """Return the settings for a boot file. The tags compare the first two bytes of option 93: it may be a list, and
    as a number any of its values would match."""
    name, server = loader.architecture.name, str(site.server)
    lines: Lines = []
    for code in loader.architecture.pxe:
        lines.append(("dhcp-match", f"set:{name},93,{code >> 8:02x}:{code & 0xFF:02x}"))
    lines.append(("dhcp-boot", value(f"tag:{name}", "tag:!http", "tag:!ipxe", loader.file, "", server)))
    if loader.architecture == BIOS:  # ROMs older than RFC 4578 do not send their architecture
        lines.append(("dhcp-boot", value("tag:pxe", "tag:!arch", "tag:!http", "tag:!ipxe", loader.file, "", server)))
    for code in loader.architecture.http:
        lines.append(("dhcp-match", f"set:{name}-http,93,{code >> 8:02x}:{code & 0xFF:02x}"))
    if loader.architecture.http:
        tags = (f"tag:{name}-http", "tag:http", "tag:!ipxe")
        lines.append(("dhcp-boot", value(*tags, site.loader_url(loader), "", server)))
        lines.append(("dhcp-option-force", value(*tags, "60", arch.HTTP_CLIENT)))
    return lines


def _tftp(site: Site) -> Lines:
    if site.tftp != "dnsmasq":
        return []
    return [
        ("enable-tftp", ""),
        ("tftp-root", value(site.tftp_root)),
        # Without the directory, dnsmasq would exit, and DHCP would stop.
        ("tftp-no-fail", ""),
        ("tftp-port-range", f"{TFTP_PORTS[0]},{TFTP_PORTS[1]}"),
    ]


def value(*parts: str) -> str:
    """Join parts with commas. A part is quoted if dnsmasq would misread a comma or blank in it."""
    return ",".join(part if not part or BARE.fullmatch(part) or _tag(part) else DNSMASQ.quote(part) for part in parts)


def _tag(part: str) -> bool:
    return part.startswith("tag:!") and BARE.fullmatch(part[5:]) is not None


def _text(site: Site, lines: Lines, edit: str) -> str:
    return header(DNSMASQ, site.source, edit) + text(lines)


def text(lines: Lines) -> str:
    """Return settings in the form of dnsmasq's file."""
    return "".join(f"{key}={setting}\n" if setting else f"{key}\n" for key, setting in lines)
