"""Data classes for imported machines, and for notes to the user."""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from plasmatui.inventory.secrets import Secret
from plasmatui.inventory.text.splice import Value


@dataclass(frozen=True)
class Bmc:
    """A BMC as listed.

    Attributes:
        address: host, with or without port, scheme and path, as written.
        driver: "ipmi" or "redfish"; empty if not listed.
        verify_tls: False if the list says that the certificate is not verified. pin: its fingerprint.
        old_tls: it needs old versions of TLS.
    """

    address: str = ""
    driver: str = ""
    port: int | None = None
    username: str = ""
    password: Secret = field(default_factory=Secret)
    system: str = ""
    verify_tls: bool = True
    tls: bool = True
    pin: str = ""
    old_tls: bool = False
    quirks: tuple[str, ...] = ()


@dataclass(frozen=True)
class Nixos:
    """What a flake says about a machine.

    Attributes:
        flake: its reference; "" for a hive outside a flake. attribute: of the machine's configuration.
        ssh: the node's own `ssh`.
    """

    flake: str
    attribute: tuple[str, ...]
    ssh: dict[str, Value]
    tags: tuple[str, ...]
    disks: tuple[str, ...]


@dataclass(frozen=True)
class Machine:
    """One entry of a list about a machine. Several entries may be about the same one.

    Attributes:
        name: as written, possibly with its domain.
        place: `FILE:LINE`.
        macs: the card that it boots from first.
        bmc_macs: hardware addresses of its BMC.
        ip: its address if the list does not name the network.
        id: its identifier in other files of the same tool. An entry with an id but no name describes the machine with
            this id.
        described: False if the entry adds data, but does not prove that the machine exists.
    """

    name: str
    place: str
    macs: tuple[str, ...] = ()
    bmc_macs: tuple[str, ...] = ()
    bmc: Bmc | None = None
    ip: str = ""
    provisioning_ip: str = ""
    production_ip: str = ""
    rack: str = ""
    unit: int | None = None
    id: str = ""
    described: bool = True
    nixos: Nixos | None = None


@dataclass(frozen=True)
class Seen:
    """A MAC address or IP address in a file. `context`: the keys or words before it, or its column's title."""

    value: str
    place: str
    context: str


class UnreadableError(Exception):
    """A file cannot be imported. The message names the file and the place, and contains no secret."""


@dataclass
class Notes:
    """Notes and intermediate results of an import.

    Attributes:
        taken: how files and columns were interpreted.
        open: what the user must decide, and what was left out.
        others: names, in lower case, of things other than machines.
        used: roles for which the user's choice (`chosen`) matched a column.
        groups: members of groups that lists name instead of a machine.
        later: entries that can only be read when all files are known.
        chosen: the user's column for a role. form, sheets: the user's format, and sheets of workbooks.
        nix_options: the user's arguments for nix, such as `--impure`.
        seen: the addresses in each file. explained: those that a note covers without naming them.
        passwords: those that look like addresses, and so must not be named.
        asides: places at which something other than a machine begins. scans: files that list all hosts of a network.
    """

    taken: list[str] = field(default_factory=list)
    open: list[str] = field(default_factory=list)
    others: set[str] = field(default_factory=set)
    groups: dict[str, list[str]] = field(default_factory=dict)
    later: list[Callable[[], Iterable[Machine]]] = field(default_factory=list)
    chosen: dict[str, str] = field(default_factory=dict)
    used: set[str] = field(default_factory=set)
    form: str = ""
    sheets: tuple[str, ...] = ()
    nix_options: tuple[str, ...] = ()
    seen: dict[str, list[Seen]] = field(default_factory=dict)
    explained: set[str] = field(default_factory=set)
    passwords: set[str] = field(default_factory=set)
    asides: set[str] = field(default_factory=set)
    scans: set[str] = field(default_factory=set)

    def copy(self) -> Notes:
        return Notes(**{key: copy.copy(value) for key, value in vars(self).items()})

    def restore(self, earlier: Notes) -> None:
        """Go back to a copy, to forget an attempt."""
        vars(self).update(vars(earlier.copy()))

    def took(self, message: str) -> None:
        self.taken.append(message)

    def set_aside(self, name: str, place: str, why: str) -> None:
        """Record that a name does not belong to a machine."""
        self.others.add(name.lower())
        self.asides.add(place)
        self.took(f"{place}: {name} is skipped: {why}")

    def ask(self, place: str, message: str) -> None:
        """Record a question or an omission with its place."""
        text = f"{place}: {message}"
        if text not in self.open:
            self.open.append(text)
