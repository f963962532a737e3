"""The kernel arguments that differ from node to node."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.machines import BootWay, SerialPort
from plasmatui.model.node import Node
from plasmatui.pxe.addresses import own_address
from plasmatui.pxe.render.static_address import static_address_argument

_SERIAL_CONSOLE: Final = re.compile(r"console=tty(?:S|AMA)[0-9]")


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


def without_consoles(parameters: Iterable[str], arguments: Iterable[str]) -> tuple[str, ...]:
    """Return an image's parameters without the consoles that a node's `arguments` replace.

    Linux writes only to the first serial console that it is given. So an image keeps a serial console of its own only
    for a node that has the usual port.
    """
    replaced = any(_SERIAL_CONSOLE.match(each) and each not in CONSOLES for each in arguments)
    return tuple(each for each in parameters if each not in CONSOLES and not (replaced and _SERIAL_CONSOLE.match(each)))
