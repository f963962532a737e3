"""The host keys of the systems that plasmatui installed. They belong to the site, so they lie beside its inventory.

The engine also keeps them in its state directory, because the site's folder may be read-only, or may be replaced by
one without them. It notes what the site's file held when it last saw it. Where that file has changed since, as after a
colleague's installation, it is right. Elsewhere the engine's own file is.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from plasmatui.base.files import stamp_of, write_atomic
from plasmatui.inventory.inventory import Inventory
from plasmatui.model.command import CommandError
from plasmatui.paths import make_directory, site_known_hosts
from plasmatui.remote.hostkeys import fingerprint_of
from plasmatui.text import clean_line

log = logging.getLogger(__name__)

_NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9.-]*")
_HEAD: Final = "# Host keys of systems that plasmatui installed; written by its engine.\n"


@dataclass(frozen=True)
class _Entry:
    """The keys of one system. `machine`: its MAC addresses and its BMC, by which it is found under a new name."""

    keys: tuple[str, ...] = ()
    machine: frozenset[str] = frozenset()


_Entries = dict[str, _Entry]


class HostKeyFile:
    """A known_hosts file that lists system names (`Target.known_as`) instead of addresses, because an address may move
    to another node. OpenSSH can use `path` with UserKnownHostsFile and HostKeyAlias, after `store`.

    Args:
        path: the engine's own file. inventory: the site whose folder gets the keys, too.
    """

    def __init__(self, path: Path, inventory: Inventory | None = None) -> None:
        self.path = path
        self.inventory = inventory
        self._last_seen = path.with_name(f"{path.name}.site")
        self._writing = asyncio.Lock()
        self._cached: tuple[object, Inventory | None, _Entries] | None = None

    def keys(self, name: str) -> tuple[str, ...]:
        """Return the public keys of a system, each as `TYPE BASE64`.

        Raises:
            CommandError: id "ssh-refused": a file cannot be read.
        """
        return self._entries().get(name, _Entry()).keys

    def names(self) -> frozenset[str]:
        """Return the systems that have keys. Raises as `keys`."""
        return frozenset(self._entries())

    async def add(self, name: str, public_key: str) -> None:
        """Add a key to those of a system. Raises as `replace`."""
        key = _checked(public_key)
        await self._change(name, lambda keys: keys if key in keys else (*keys, key))

    async def replace(self, name: str, public_keys: Sequence[str]) -> None:
        """Replace all keys of a system, as after its installation.

        Raises:
            ValueError: a key or the name is invalid.
            CommandError: id "ssh-refused": the file cannot be read or written, and is unchanged.
        """
        new = tuple(dict.fromkeys(_checked(key) for key in public_keys))
        await self._change(name, lambda _: new)

    async def remove(self, name: str) -> None:
        """Remove all keys of a system. Raises as `replace`."""
        await self._change(name, lambda _: ())

    async def store(self) -> None:
        """Give each file what only the other one has, and follow renamed nodes. Raises as `replace`."""
        async with self._writing:
            if (entries := self._entries()) or self.path.exists():
                await asyncio.to_thread(self._write, entries)

    async def _change(self, name: str, change: Callable[[tuple[str, ...]], tuple[str, ...]]) -> None:
        if not _NAME.fullmatch(name):
            raise ValueError("a system's name is letters, digits, dots and hyphens")
        async with self._writing:
            entries = dict(self._entries())
            before = entries.pop(name, _Entry()).keys
            if (after := change(before)) != before:
                entries |= {name: _Entry(after, _machine(name, self.inventory))} if after else {}
                await asyncio.to_thread(self._write, entries)

    def _entries(self) -> _Entries:
        inventory = self.inventory
        files = (self.path, *((self._last_seen, site_known_hosts(inventory.path)) if inventory else ()))
        stamps = tuple(map(stamp_of, files))
        if self._cached is None or self._cached[0] != stamps or self._cached[1] is not inventory:
            entries = _read(self.path)
            if inventory is not None:
                if stamps[2] is not None:
                    before, now = _read(files[1]), _read(files[2])
                    entries = {name: each for name, each in entries.items() if name in now or name not in before}
                    entries |= {name: each for name, each in now.items() if each != before.get(name)}
                entries = _follow_renames(entries, inventory)
            self._cached = stamps, inventory, entries
        return self._cached[2]

    def _write(self, entries: _Entries) -> None:
        try:
            make_directory(self.path.parent)
            _update(self.path, entries)
            if self.inventory is not None:
                site = site_known_hosts(self.inventory.path)
                try:  # an installer's key lasts for one boot, and has a dot in its name
                    _update(site, {name: each for name, each in entries.items() if "." not in name}, 0o644)
                except OSError as error:
                    log.warning("%s cannot be written (%s), so the host keys stay in %s", site, error, self.path)
                _update(self._last_seen, _read(site))
        except OSError as error:
            raise _unusable(self.path, "written", error) from error


def _machine(name: str, inventory: Inventory | None) -> frozenset[str]:
    if inventory is None or name not in inventory.nodes:
        return frozenset()
    node, bmc = inventory.nodes[name], inventory.bmcs.get(name)
    place = [re.sub(r"[^!-~]", "_", f"bmc={node.bmc_address}/{bmc.system}".rstrip("/"))] if bmc else []
    return frozenset((*(f"mac={mac}" for mac in node.macs), *place))


def _follow_renames(entries: _Entries, inventory: Inventory) -> _Entries:
    """Return the entries under the names that their machines have now. A machine that has left keeps its name."""
    machines = {name: _machine(name, inventory) for name in inventory.nodes} if entries else {}
    owners = {mark: name for name, marks in machines.items() for mark in marks}
    same: _Entries = {}
    renamed: _Entries = {}
    others: _Entries = {}
    for name, entry in entries.items():
        now = {owners[mark] for mark in entry.machine if mark in owners}
        if name in now or (name in machines and not entry.machine):
            same[name] = entry
        elif now:
            renamed[min(now)] = entry
        else:
            others[name] = entry
    found = others | renamed | same
    return {name: replace(entry, machine=machines.get(name) or entry.machine) for name, entry in found.items()}


def _read(path: Path) -> _Entries:
    entries: _Entries = {}
    try:
        with contextlib.suppress(FileNotFoundError, NotADirectoryError):
            for line in path.read_text("ascii").splitlines():
                if line and not line.startswith("#"):
                    name, _, key = line.partition(" ")
                    keys = (*entries.get(name, _Entry()).keys, _checked(key))
                    entries[name] = _Entry(keys, frozenset(key.split()[2:]))
    except (OSError, ValueError) as error:
        raise _unusable(path, "read", error) from error
    return entries


def _update(path: Path, entries: _Entries, mode: int = 0o600) -> None:
    """Write the file unless it has these entries already. The machine is the comment of each key. Raises OSError."""
    if _read(path) != entries:
        lines = (" ".join((name, key, *sorted(each.machine))) for name, each in entries.items() for key in each.keys)
        by_name = sorted(lines, key=lambda line: line.partition(" ")[0])
        write_atomic(path, (_HEAD + "".join(f"{line}\n" for line in by_name)).encode("ascii"), mode)


def _unusable(path: Path, done: str, error: Exception) -> CommandError:
    why = clean_line(str(error), 200)
    return CommandError("ssh-refused", f"{path} cannot be {done}: {why}; repair or remove it", lasting=True)


def _checked(public_key: str) -> str:
    """Return the key without its comment. Raises `ValueError` if it is not a key."""
    fingerprint_of(public_key)
    return " ".join(public_key.split()[:2])
