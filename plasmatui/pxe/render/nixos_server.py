"""Render the whole PXE server as a NixOS module. ISC dhcpd was removed from NixOS in 23.11, so Kea is used instead."""

from __future__ import annotations

from collections import defaultdict

from plasmatui.pxe.render import dnsmasq, firewall, kea, tftp
from plasmatui.pxe.render.nix import Value, to_nix
from plasmatui.pxe.render.quoting import NIX, Quoted, fill, header, nix_string, word_of
from plasmatui.pxe.render.site import HTTP_PREFIX, SCRIPT, Site

_WORD = word_of("a command of a NixOS unit")


def module(site: Site) -> str:
    """`pxe-server.nix`."""
    return fill(
        NIX,
        "pxe-server.nix.j2",
        header=header(NIX, site.source, "pxe, networks and nodes"),
        site=site,
        prefix=HTTP_PREFIX,
        script=SCRIPT,
        https_listen=Quoted(f' {{ addr = "0.0.0.0"; port = {site.https.port}; ssl = true; }}' if site.https else ""),
        dhcp=_dhcp(site),
        tftp=_tftp(site),
        firewall=_firewall(site),
    )


def _dhcp(site: Site) -> Quoted:
    if site.dhcp == "dnsmasq":
        return _dnsmasq(site, dnsmasq.full(site))
    if site.dhcp == "dnsmasq-proxy":
        return _dnsmasq(site, dnsmasq.proxy(site))
    return _kea(site)


def _kea(site: Site) -> Quoted:
    text = f"services.kea.dhcp4 = {to_nix({'enable': True, 'settings': kea.settings(site)}, 2)};"
    if site.kea_log:
        directory = nix_string(kea.LOG_DIRECTORY.removeprefix("/var/log/"))
        text += (
            "\n  # Members of the group kea can read the log. Only root could read that of a dynamic user.\n"
            '  users.users.kea = { isSystemUser = true; group = "kea"; };\n'
            "  users.groups.kea = { };\n"
            "  systemd.services.kea-dhcp4-server.serviceConfig = {\n"
            f"    LogsDirectory = {directory};\n"
            "    DynamicUser = lib.mkForce false;\n"
            '    UMask = lib.mkForce "0027";\n'
            "  };"
        )
    return Quoted(text)


def _dnsmasq(site: Site, lines: dnsmasq.Lines) -> Quoted:
    """Return dnsmasq's settings for NixOS: repeated keys become lists, flags become `true`. Reservations are a file
    in /etc, as on other systems."""
    grouped: dict[str, list[str]] = defaultdict(list)
    for key, value in lines:
        grouped[key].append(value)
    settings: dict[str, Value] = {
        key: True if values == [""] else values[0] if len(values) == 1 else values for key, values in grouped.items()
    }
    # Without this the module makes dnsmasq the machine's own resolver.
    service: dict[str, Value] = {"enable": True, "resolveLocalQueries": False, "settings": settings}
    text = f"services.dnsmasq = {to_nix(service, 2)};"
    if site.dhcp == "dnsmasq":
        name = nix_string(dnsmasq.HOSTS.removeprefix("/etc/"))
        text += f"\n  environment.etc.{name}.text = {nix_string(dnsmasq.hosts(site))};"
        text += f"\n  systemd.services.dnsmasq.reloadTriggers = [ config.environment.etc.{name}.text ];"
    return Quoted(text)


def _tftp(site: Site) -> Quoted:
    if site.tftp == "dnsmasq":
        above = Quoted("# TFTP is dnsmasq's, see above.")
        return above if site.dhcp.startswith("dnsmasq") else _dnsmasq(site, dnsmasq.tftp_only(site))
    if site.tftp == "atftpd":
        # No address here: the unit does not wait until the server has one.
        own = list(tftp.arguments(site)[2:-1])
        options: dict[str, Value] = {"enable": True, "root": site.tftp_root, "extraOptions": own}
        return Quoted(f"services.atftpd = {to_nix(options, 2)};")
    words = " ".join(_WORD(word) for word in tftp.arguments(site))
    return Quoted(
        "systemd.services.tftpd = {\n"
        '    description = "TFTP server for network boots";\n'
        '    wantedBy = [ "multi-user.target" ];\n'
        '    after = [ "network-online.target" ];\n'
        '    wants = [ "network-online.target" ];\n'
        f'    serviceConfig.ExecStart = "${{pkgs.tftp-hpa}}/bin/in.tftpd --foreground {words}";\n'
        '    serviceConfig.Restart = "on-failure";\n'
        "    serviceConfig.RestartSec = 5;\n"
        "  };"
    )


def _firewall(site: Site) -> Quoted:
    """Return firewall rules by source address, or by interface for machines that have no address yet."""
    found = firewall.openings(site)
    machines = ", ".join(str(network) for network in found.machines)
    nodes = ", ".join(str(network) for network in found.nodes)
    lines = [
        f'iifname "{_WORD(site.interface)}" udp dport {{ {_ports(found.broadcast)} }} accept',
        f"ip saddr {{ {machines} }} udp dport {{ {_ports(found.udp)} }} accept",
        f"ip saddr {{ {nodes} }} tcp dport {{ {_ports(found.tcp)} }} accept",
    ]
    ranged: tuple[str, ...] = ()
    if found.tftp_range is not None:
        first, last = found.tftp_range
        ranged = (f"{first}:{last}",)
        lines.insert(2, f"ip saddr {{ {machines} }} udp dport {first}-{last} accept")
    sources = (
        (f"-i {_WORD(site.interface)}", "udp", found.broadcast),
        *((f"-s {network}", "udp", (*found.udp, *ranged)) for network in found.machines),
        *((f"-s {network}", "tcp", found.tcp) for network in found.nodes),
    )
    commands = [
        f"iptables -A nixos-fw {source} -p {protocol} --dport {port} -j nixos-fw-accept"
        for source, protocol, ports in sources
        for port in ports
    ]
    return Quoted(
        "# The same rules for both firewalls of NixOS: the host keeps the one that it has.\n"
        f"  networking.firewall.extraInputRules = lib.mkIf config.networking.nftables.enable {_lines(lines)};\n"
        f"  networking.firewall.extraCommands = lib.mkIf (!config.networking.nftables.enable) {_lines(commands)};"
    )


def _lines(lines: list[str]) -> str:
    return "''\n" + "".join(f"    {line}\n" for line in lines) + "  ''"


def _ports(ports: tuple[int, ...]) -> str:
    return ", ".join(str(port) for port in ports)
