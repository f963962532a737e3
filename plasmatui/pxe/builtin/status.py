"""The state of the built-in servers. `plasmatui serve` writes it to a file, and the engine and commands read it."""

from __future__ import annotations

import fcntl
import os
from enum import StrEnum
from pathlib import Path
from typing import Final

import msgspec

from plasmatui.base.files import write_atomic
from plasmatui.inventory.inventory import Pxe

_STATUS: Final = "status.json"
_LOCK: Final = "serve.lock"


class Mode(StrEnum):
    """Whether dnsmasq gives out addresses, or only tells machines what to boot."""

    DHCP = "dhcp"
    PROXY = "proxy"


class Fault(msgspec.Struct, frozen=True):
    """Why machines cannot boot. With `warning`, why they may not."""

    id: str
    cause: str
    remedy: str
    warning: bool = False

    def __str__(self) -> str:
        return f"{self.cause} {self.remedy}"


NOT_RUNNING: Final = Fault(
    "boot-servers-stopped",
    "The built-in boot servers do not run.",
    "Start them: sudo systemctl start plasmatui-serve, or plasmatui serve as the engine's user.",
)


class Status(msgspec.Struct, frozen=True):
    """What the servers do.

    Attributes:
        network: the one for which `mode` was chosen. The choice holds while the card is in this network.
        pool: first and last address, in the mode DHCP. routers: the other DHCP servers that the last probe found.
        ready: dnsmasq runs, or is not needed. Otherwise, if there is no fault, the servers are starting.
    """

    mode: Mode | None = None
    network: str = ""
    pool: tuple[str, ...] = ()
    routers: tuple[str, ...] = ()
    ready: bool = False
    faults: tuple[Fault, ...] = ()

    @property
    def error(self) -> Fault | None:
        """The fault that keeps machines from booting."""
        return next((fault for fault in self.faults if not fault.warning), None)

    @property
    def summary(self) -> str:
        """Where addresses come from, in words."""
        if self.mode is None:
            return "HTTP alone; no DHCP or TFTP request is answered"
        if self.mode is Mode.DHCP:
            return f"DHCP for the inventory's nodes; new ones get an address of {'-'.join(self.pool)}"
        return f"proxyDHCP for the inventory's nodes; addresses come from {', '.join(self.routers) or 'another server'}"


def read_status(pxe: Pxe) -> Status:
    """Return the status now. If `serve` does not run, that is the only fault."""
    status = last_status(pxe)
    return status if _is_locked(pxe) else msgspec.structs.replace(status, ready=False, faults=(NOT_RUNNING,))


def last_status(pxe: Pxe) -> Status:
    """Return the status that was written last."""
    try:
        return msgspec.json.decode((Path(pxe.directory) / _STATUS).read_bytes(), type=Status)
    except (OSError, msgspec.DecodeError, UnicodeError):
        return Status()


def write_status(pxe: Pxe, status: Status) -> None:
    """Raises OSError."""
    write_atomic(Path(pxe.directory) / _STATUS, msgspec.json.encode(status))


def lock(pxe: Pxe) -> int:
    """Mark the servers as running until the returned descriptor is closed, or the process ends."""
    descriptor = os.open(Path(pxe.directory) / _LOCK, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    fcntl.flock(descriptor, fcntl.LOCK_EX)  # waits only for a reader: a second `serve` has failed at its HTTP port
    return descriptor


def _is_locked(pxe: Pxe) -> bool:
    try:
        with open(Path(pxe.directory) / _LOCK, "rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError as error:
        return isinstance(error, BlockingIOError)
    return False
