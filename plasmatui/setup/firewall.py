"""Find this host's firewall, and write its own commands that let machines reach the boot servers."""

from __future__ import annotations

import os
import re
import shlex
import shutil
from pathlib import Path
from typing import Final, Literal

import msgspec

from plasmatui.inventory.inventory import Pxe
from plasmatui.setup.host import unit_is

UFW_SETTINGS: Final = Path("/etc/ufw/ufw.conf")
"""`ufw status` needs root, but everybody can read this file, in which `ufw enable` notes its state."""

_DHCP_AND_TFTP: Final = ("67-69", "4011")
"""UDP ports. The offers of other DHCP servers, for which the boot servers probe, arrive at 68."""


class Opening(msgspec.Struct, frozen=True):
    """The ports that a firewall lets in on one card. A UDP port may be a range such as `67-69`."""

    firewall: Literal["ufw", "firewalld"]
    card: str
    http_port: int
    udp_ports: tuple[str, ...]
    https_port: int | None = None

    def __str__(self) -> str:
        return " ".join((self.firewall, self.card, *(f"{port}/{protocol}" for port, protocol in self._ports)))

    @property
    def _ports(self) -> list[tuple[str, str]]:
        return [*((port, "udp") for port in self.udp_ports), *((port, "tcp") for port in self._tcp_ports)]

    @property
    def _tcp_ports(self) -> list[str]:
        return [str(port) for port in (self.http_port, self.https_port) if port is not None]

    def open_script(self) -> str:
        """Return root's commands that add the rules. They can be repeated."""
        if self.firewall == "ufw":
            return "".join(f"ufw {rule} comment plasmatui\n" for rule in self._ufw_rules())
        return self._firewalld("add")

    def close_script(self) -> str:
        """Return root's commands that remove the rules. They can be repeated, also after the firewall was removed."""
        if self.firewall == "ufw":
            return "".join(f"ufw delete {rule}\n" for rule in self._ufw_rules()) if _is_installed("ufw") else ""
        return self._firewalld("remove") if unit_is("is-active", "firewalld") else ""

    def _ufw_rules(self) -> list[str]:
        ports = {"udp": ",".join(self.udp_ports).replace("-", ":"), "tcp": ",".join(self._tcp_ports)}
        card = shlex.quote(self.card)
        return [f"allow in on {card} to any port {port} proto {protocol}" for protocol, port in ports.items() if port]

    def _firewalld(self, verb: str) -> str:
        # A service of our own would need a reload, which drops the rules that others made at run time. Rich rules
        # need none, and removing them leaves the ports open that the user has opened with --add-port.
        rules = "".join(
            f" \\\n    --{verb}-rich-rule='rule family=ipv4 port port={port} protocol={protocol} accept'"
            for port, protocol in self._ports
        )
        return (
            f"zone=$(firewall-cmd --get-zone-of-interface={shlex.quote(self.card)} 2>/dev/null) ||"
            " zone=$(firewall-cmd --get-default-zone)\n"
            f'for when in --permanent ""; do\n  firewall-cmd -q $when --zone="$zone"{rules}\ndone\n'
        )


def find_opening(pxe: Pxe) -> Opening | None:
    """Return what the boot servers need of the firewall, or None if neither ufw nor firewalld is active."""
    https_port = pxe.https.port if pxe.https is not None else None
    if _ufw_is_enabled():
        return Opening("ufw", pxe.interface, pxe.http_port, _DHCP_AND_TFTP, https_port)
    if unit_is("is-active", "firewalld"):
        return Opening("firewalld", pxe.interface, pxe.http_port, _DHCP_AND_TFTP, https_port)
    return None


def _ufw_is_enabled() -> bool:
    try:
        settings = UFW_SETTINGS.read_text("utf-8", "replace")
    except OSError:
        return False
    # A package that was removed but not purged leaves its settings behind.
    return re.search(r"""(?im)^ENABLED=["']?yes""", settings) is not None and _is_installed("ufw")


def _is_installed(program: str) -> bool:
    return shutil.which(program, path=os.pathsep.join((os.environ.get("PATH", ""), "/usr/sbin", "/sbin"))) is not None
