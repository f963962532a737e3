"""The kernel arguments that differ from node to node."""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable, Sequence
from typing import Final

from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.machines import BootWay, SerialPort
from plasmatui.model.node import Node
from plasmatui.pxe.addresses import own_address
from plasmatui.pxe.render.command_line import is_too_long
from plasmatui.pxe.render.static_address import static_address_argument

_SERIAL_CONSOLE: Final = re.compile(r"console=tty(?:S|AMA)[0-9]")
_FETCHED: Final = "systemd.set_credential_binary=ssh.authorized_keys.root:"
"""Only a fetched installer gets its keys on the command line."""
_DROP_IN: Final = b"[Service]\nExecStartPost=-/usr/bin/env iptables -t mangle -F"
LOOSE_FIREWALL: Final = (
    f"systemd.set_credential_binary=systemd.unit-dropin.firewall.service:{base64.b64encode(_DROP_IN).decode()}"
)
"""NixOS's strict reverse-path check drops what arrives on another card than the answer would take. It is all that the
table `mangle` has (firewall-iptables.nix). The ports stay closed, and the kernel's own loose check stays."""


def consoles(port: SerialPort) -> tuple[str, ...]:
    """Return the arguments for screen and serial line. The last one becomes /dev/console (kernel,
    admin-guide/serial-console)."""
    return ("console=tty0", f"console={port}n8")


CONSOLES: Final = consoles(SerialPort())
"""The consoles of a machine about which nothing is known."""


def node_arguments(inventory: Inventory, node: Node) -> tuple[str, ...]:
    """Return what a node adds to the arguments of the image that it boots."""
    own = own_address(inventory, node) if node.macs and inventory.boot_way(node.name) is BootWay.CD else None
    address = () if own is None else (static_address_argument(node.macs[0], own),)
    return (*address, *consoles(inventory.serial_port(node.name)))


def for_two_cables(line: Sequence[str], reserve: int = 0) -> tuple[str, ...]:
    """Return what a fetched installer with this whole command line needs for two cables in one network. Beside a long
    RSA key there is no room for it, and the machine still boots with one cable."""
    is_fetched = any(word.startswith(_FETCHED) for word in line)
    return (LOOSE_FIREWALL,) if is_fetched and not is_too_long((*line, LOOSE_FIREWALL), reserve) else ()


def without_consoles(parameters: Iterable[str], arguments: Iterable[str]) -> tuple[str, ...]:
    """Return an image's parameters without the consoles that a node's `arguments` replace.

    Linux writes only to the first serial console that it is given. So an image keeps a serial console of its own only
    for a node that has the usual port.
    """
    replaced = any(_SERIAL_CONSOLE.match(each) and each not in CONSOLES for each in arguments)
    return tuple(each for each in parameters if each not in CONSOLES and not (replaced and _SERIAL_CONSOLE.match(each)))
