"""Common interface of the sources of boot configurations."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import PurePath
from typing import Final, Protocol

from plasmatui.pxe.service.query import Query

TEXT: Final = "text/plain; charset=utf-8"
JSON: Final = "application/json"

BOOTSTRAP: Final = (
    "#!ipxe\n"
    "chain ipxe?uuid=${uuid}&mac=${mac:hexhyp}&domain=${domain}&hostname=${hostname}&serial=${serial}"
    "&arch=${buildarch:uristring}\n"
)
"""Script that requests a machine's own script. `mac` is the booting card's address; `net0/mac` would be the first
card's."""


@dataclass(frozen=True)
class Answer:
    """Content of an answer.

    Attributes:
        modified: Unix seconds, if it is an unchanged file.
        butane: it must still be converted to Ignition. ranged: range requests are allowed.
    """

    body: bytes
    type: str = TEXT
    modified: float | None = None
    butane: bool = False
    ranged: bool = False


@dataclass(frozen=True)
class Problem:
    """An error in a file of a store. `kept`: its last valid version is still served."""

    file: str
    line: int
    message: str
    kept: bool = False
    warning: bool = False

    def __str__(self) -> str:
        place = f"{self.file}:{self.line}" if self.line else self.file
        kept = "; its last good version is served" if self.kept else ""
        return f"{place}: {'warning' if self.warning else 'error'}: {self.message}{kept}"

    @property
    def public(self) -> str:
        """The problem for anybody in the network: without the directory, and without what the file contains."""
        return str(replace(self, file=PurePath(self.file).name, message="see plasmatui serve explain"))


@dataclass(frozen=True)
class Boot:
    """Boot configuration of a machine.

    Attributes:
        args: the kernel's arguments, as written in a script.
        cmdline: the same for the Pixiecore API: a string, or an object as in bootcfg.
        message: for Pixiecore to display; empty for none.
    """

    kernel: str
    initrd: tuple[str, ...]
    args: tuple[str, ...]
    cmdline: object
    message: str = ""


@dataclass(frozen=True)
class Choice:
    """The rule that was chosen for a machine, and why.

    Attributes:
        steps: the rules that were tried, in order, one line each.
        rule: the chosen one ("group node1", "boot/mac/52:54:..."); empty if none matched.
        boot: its boot configuration; None if no rule matched, or the chosen one cannot be used.
        why: the step that decided.
    """

    steps: tuple[str, ...]
    rule: str = ""
    boot: Boot | None = None
    why: str = ""


@dataclass(frozen=True)
class Terms:
    """Options of a script besides the machine's rule.

    Attributes:
        host: `HOST:PORT` from the machine's request, empty if it sent none.
        installed: time of the installation, for display; empty if the machine is not installed, or it does not matter.
        arguments: further arguments of the kernel.
        tls: the request came over HTTPS.
    """

    host: str = ""
    installed: str = ""
    arguments: tuple[str, ...] = ()
    tls: bool = False


class Source(Protocol):
    """A source of boot configurations. Its methods only read memory; `refresh` updates it."""

    kind: str
    """"bootcfg", "matchbox" or "inventory"."""

    @property
    def problems(self) -> Sequence[Problem]:
        """Current problems of the source."""

    @property
    def rules(self) -> int:
        """Number of rules."""

    async def refresh(self) -> bool:
        """Read changes. Return whether there were any."""

    async def look(self) -> bool:
        """Read changes, including those without a notification (links, network file systems). Return whether there
        were any."""

    def boot(self, query: Query) -> Boot | None:
        """Return the machine's boot configuration."""

    def script(self, query: Query, terms: Terms) -> str | None:
        """Return the machine's iPXE script, or None."""

    def macs(self, mac: str) -> tuple[str, ...]:
        """Return all MAC addresses of the machine with this one."""

    def choice(self, query: Query) -> Choice:
        """Explain step by step what the machine boots. The result agrees with `boot`."""

    def answer(self, endpoint: str, query: Query) -> Answer | None:
        """Return the machine's "cloud", "ignition", "generic" or "metadata" configuration."""

    def close(self) -> None:
        """Release system resources."""
