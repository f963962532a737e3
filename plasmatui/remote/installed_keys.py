"""The host keys of the systems that plasmatui installed. They belong to the site, so they lie beside its inventory.

The engine also keeps them in its state directory, because the site's folder may be read-only, or may be replaced by
an older copy. Each system's keys have a date, and the newer ones win. A person or version 0.6.0 changes keys without a
new date, so the engine also notes what the site's file held when it last saw it.

Dates and former keys are comments, which OpenSSH and earlier versions ignore:

    #changed NAME SECONDS MARK...
    NAME TYPE BASE64 MARK...
    #former NAME TYPE BASE64
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import re
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from plasmatui.base.files import stamp_of, write_atomic
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.nodesets import fold
from plasmatui.inventory.renames import machine_of
from plasmatui.model.command import CommandError
from plasmatui.paths import make_directory, site_known_hosts
from plasmatui.remote.hostkeys import fingerprint_of
from plasmatui.text import clean_line

log = logging.getLogger(__name__)

_NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9.-]*")
_CONFLICT: Final = ("<<<<<<<", "|||||||", "=======", ">>>>>>>")
_HEAD: Final = "# Host keys of systems that plasmatui installed; written by its engine.\n"


@dataclass(frozen=True)
class _Entry:
    """The keys of one system. `machine`: its MAC addresses and its BMC, by which it is found under a new name.
    `changed`: Unix seconds, 0 if unknown. `former`: keys that are no longer trusted."""

    keys: tuple[str, ...] = ()
    machine: frozenset[str] = frozenset()
    changed: int = 0
    former: frozenset[str] = frozenset()

    def replacing(self, old: _Entry) -> _Entry:
        return replace(self, former=self.former.union(old.former, old.keys).difference(self.keys))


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
        return frozenset(name for name, entry in self._entries().items() if entry.keys)

    def machines(self) -> dict[str, frozenset[str]]:
        """Return the marks of the machines with keys, by the names that the files have for them. Raises as `keys`."""
        own, site = _read(self.path), _read(site_known_hosts(self.inventory.path)) if self.inventory else {}
        return {name: entry.machine for name, entry in _merge(own, site, site).items() if entry.keys}

    def problem(self) -> str:
        """Return why the site's file would not serve another host, or ""."""
        if self.inventory is None:
            return ""
        site = site_known_hosts(self.inventory.path)
        try:
            if line := _conflict_in(site):
                return f"{site}:{line} has a conflict marker. Remove the markers, and keep the lines of both sides."
            saved = {key for entry in _read(site).values() for key in entry.keys}
            entries = self._entries()
        except CommandError as error:
            return error.message
        if lacking := [name for name in self.inventory.nodes if not saved.issuperset(entries.get(name, _Entry()).keys)]:
            way = "Make sure that its folder is writable and not full, and run `plasmatui engine reload`."
            return f"{site} lacks the host key of {fold(lacking)}, which only this host has. {way}"
        return ""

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
            before = entries.pop(name, _Entry())
            if (after := change(before.keys)) != before.keys:
                if "." not in name:
                    changed = max(int(time.time()), before.changed + 1)  # a colleague's clock may be ahead
                    entries[name] = _Entry(after, _machine(name, self.inventory), changed).replacing(before)
                elif after:
                    entries[name] = _Entry(after)
                await asyncio.to_thread(self._write, entries)

    def _entries(self) -> _Entries:
        inventory = self.inventory
        files = (self.path, *((self._last_seen, site_known_hosts(inventory.path)) if inventory else ()))
        stamps = tuple(map(stamp_of, files))
        if self._cached is None or self._cached[0] != stamps or self._cached[1] is not inventory:
            entries = _read(self.path)
            if inventory is not None:
                own, seen, site = (_follow_renames(each, inventory) for each in (entries, *map(_read, files[1:])))
                entries = _merge(own, seen, site)
            self._cached = stamps, inventory, entries
        return self._cached[2]

    def _write(self, entries: _Entries) -> None:
        try:
            make_directory(self.path.parent)
            _update(self.path, entries)
            if self.inventory is not None:
                site = site_known_hosts(self.inventory.path)
                try:  # an installer's key lasts for one boot, and has a dot in its name
                    if not _conflict_in(site):
                        _update(site, {name: each for name, each in entries.items() if "." not in name}, 0o644)
                except OSError as error:
                    log.warning("%s cannot be written (%s), so the host keys stay in %s", site, error, self.path)
                _update(self._last_seen, _read(site))
        except OSError as error:
            raise _unusable(self.path, "written", error) from error


def _machine(name: str, inventory: Inventory | None) -> frozenset[str]:
    if inventory is None or name not in inventory.nodes:
        return frozenset()
    return machine_of(name, inventory).of("mac", "bmc")


def _merge(own: _Entries, seen: _Entries, site: _Entries) -> _Entries:
    """Return the newer entry of each system. `seen`: the site's entries when the engine last saw them."""
    merged = site | own
    for name in own.keys() & site.keys():
        ours, theirs = own[name], site[name]
        is_undated_news = not theirs.changed and ours.former.isdisjoint(theirs.keys)
        is_edited = theirs != seen.get(name) and (theirs.changed == ours.changed or is_undated_news)
        if theirs.changed > ours.changed:
            merged[name] = theirs.replacing(ours)
        elif is_edited and theirs.keys != ours.keys:
            merged[name] = replace(theirs, changed=ours.changed and ours.changed + 1).replacing(ours)
    return merged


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
        elif now and (entry.keys or min(now) not in renamed):
            renamed[min(now)] = entry
        else:
            others[name] = entry
    found = dict(others)
    for name, entry in (*renamed.items(), *same.items()):
        if name not in found:
            found[name] = entry
        elif entry.keys:
            found[name] = entry.replacing(found[name])
    return {name: replace(entry, machine=machines.get(name) or entry.machine) for name, entry in found.items()}


def _lines(path: Path) -> list[str]:
    try:
        with contextlib.suppress(FileNotFoundError, NotADirectoryError):
            return path.read_text("ascii", "replace").splitlines()
    except OSError as error:
        raise _unusable(path, "read", error) from error
    return []


def _conflict_in(path: Path) -> int:
    """Return the number of the first line with a conflict marker of git, or 0."""
    return next((number for number, line in enumerate(_lines(path), 1) if line.startswith(_CONFLICT)), 0)


def _read(path: Path) -> _Entries:
    """Read a file. If a merge has left two entries of a system in it, the newer one counts."""
    entries: _Entries = {}
    dates: dict[str, int] = {}
    for number, line in enumerate(_lines(path), 1):
        try:
            match line.split():
                case ["#changed", name, seconds, *marks] if seconds.isdigit() and line.isascii():
                    dates[name] = int(seconds)
                    if name not in entries or dates[name] > entries[name].changed:
                        entries[name] = _Entry((), frozenset(marks), dates[name]).replacing(entries.get(name, _Entry()))
                case ["#former", name, kind, key] if name in entries and line.isascii():
                    entries[name] = entries[name].replacing(_Entry((f"{kind} {key}",)))
                case [name, *words] if not name.startswith(("#", *_CONFLICT)):
                    if not line.isascii():
                        raise ValueError("it is not ASCII")
                    entry, key = entries.get(name, _Entry()), _checked(" ".join(words))
                    if dates.get(name, 0) == entry.changed and key not in entry.keys:
                        entries[name] = replace(entry, keys=(*entry.keys, key), machine=frozenset(words[2:]))
        except ValueError as error:
            raise _unusable(path, "read", ValueError(f"line {number}: {error}")) from error
    return entries


def _update(path: Path, entries: _Entries, mode: int = 0o600) -> None:
    """Write the file unless it has these entries already. The machine is the comment of each key. Raises OSError."""
    if _read(path) != entries:
        lines = []
        for name, entry in sorted(entries.items()):
            marks = sorted(entry.machine)
            if "." not in name:
                lines.append(" ".join(("#changed", name, str(entry.changed), *marks)))
            lines += [" ".join((name, key, *marks)) for key in entry.keys]
            lines += [f"#former {name} {key}" for key in sorted(entry.former)]
        write_atomic(path, (_HEAD + "".join(f"{line}\n" for line in lines)).encode("ascii"), mode)


def _unusable(path: Path, done: str, error: Exception) -> CommandError:
    why = clean_line(str(error), 200)
    return CommandError("ssh-refused", f"{path} cannot be {done}: {why}; repair or remove it", lasting=True)


def _checked(public_key: str) -> str:
    """Return the key without its comment. Raises `ValueError` if it is not a key."""
    fingerprint_of(public_key)
    return " ".join(public_key.split()[:2])
