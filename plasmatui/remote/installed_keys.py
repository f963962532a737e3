"""The host keys of the systems that plasmatui installed. They belong to the site, so they are stored beside its
inventory.

The engine also keeps them in its state directory, because the site's folder may be read-only, or may be replaced by
an older copy. Each system's keys have a date, and the newer ones win. A person or version 0.6.0 changes keys without a
new date, so the engine also notes what the site's file held when it last saw it.

Dates and former keys are comments, which OpenSSH and earlier versions ignore:

    #changed NAME SECONDS HARDWARE_ID...
    NAME TYPE BASE64 HARDWARE_ID...
    #former NAME TYPE BASE64
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import re
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from plasmatui.base.files import stamp_of, write_atomic
from plasmatui.inventory.inventory import Inventory
from plasmatui.inventory.nodesets import fold
from plasmatui.inventory.renames import Machine, identify, machine_of, machines_of
from plasmatui.model.command import CommandError
from plasmatui.paths import make_directory, site_known_hosts
from plasmatui.remote.console_fingerprints import fingerprint_of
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
        self._followed: Mapping[str, Machine] | None = None  # the machines that the own file's names stand for
        self._unsaved: _Entries | None = None  # what the own file should hold, while it cannot be written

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
        """Return the hardware ids of the machines with keys, by the names that the files have for them. Raises as
        `keys`."""
        entries = dict(self._own())
        for name, entry in self._site().items():
            entries.setdefault(name, entry)
        return {name: entry.machine for name, entry in entries.items() if entry.keys and _is_shared(name)}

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

    async def store(self, *, to_site: bool = True) -> None:
        """Give each file what only the other one has. Without `to_site`, as for a read-only query, the site's file is
        not written. Raises as `replace`."""
        async with self._writing:
            entries = self._entries()
            if entries or self.path.exists():
                await asyncio.to_thread(self._write, entries, to_site=to_site)

    async def follow(self, moves: Mapping[str, str], machines: Mapping[str, Machine]) -> None:
        """Give the engine's keys the new names of their machines. From now on they move only by this method, since the
        engine knows more of the machines than the hardware ids in the file. Raises as `replace`."""
        async with self._writing:
            self._followed = None
            self._cached = None
            own = self._own()
            # An engine that crashed may have moved a key, and not have noted that.
            due = {old: new for old, new in moves.items() if old in own and not _fits(own[old], machines.get(old))}
            self._followed = machines
            self._unsaved = _with_marks(_moved(own, due), machines)
            entries = _with_marks(self._entries(), machines)
            await asyncio.to_thread(self._write, entries, to_site=False)

    async def _change(self, name: str, change: Callable[[tuple[str, ...]], tuple[str, ...]]) -> None:
        if not _NAME.fullmatch(name):
            raise ValueError("a system's name is letters, digits, dots and hyphens")
        async with self._writing:
            entries = dict(self._entries())
            before = entries.pop(name, _Entry())
            if (after := change(before.keys)) != before.keys:
                if _is_shared(name):
                    changed = max(int(time.time()), before.changed + 1)  # a colleague's clock may be ahead
                    entries[name] = _Entry(after, _machine(name, self.inventory), changed).replacing(before)
                elif after:
                    entries[name] = _Entry(after)
                await asyncio.to_thread(self._write, entries, to_site=_is_shared(name))

    def _entries(self) -> _Entries:
        inventory = self.inventory
        files = (self.path, *((self._last_seen, site_known_hosts(inventory.path)) if inventory else ()))
        stamps = tuple(map(stamp_of, files))
        if self._cached is None or self._cached[0] != stamps or self._cached[1] is not inventory:
            entries = self._own() if inventory is None else self._merged(inventory)
            self._cached = stamps, inventory, entries
        return self._cached[2]

    def _merged(self, inventory: Inventory) -> _Entries:
        """Return the entries of both files, under the names that their machines have now."""
        own = self._own()
        site = self._site()
        news = _news(site, _read(self._last_seen), own)
        machines = self._followed or machines_of(inventory)
        news = _moved(news, _renames(site, machines))
        if self._followed is not None:
            return _merge(own, news)
        own = _moved(own, _renames(own, machines))
        return _with_marks(_merge(own, news), machines)

    def _own(self) -> _Entries:
        return _read(self.path) if self._unsaved is None else self._unsaved

    def _site(self) -> _Entries:
        return {} if self.inventory is None else _read(site_known_hosts(self.inventory.path))

    def _write(self, entries: _Entries, *, to_site: bool) -> None:
        try:
            make_directory(self.path.parent)
            _update(self.path, entries)
            self._unsaved = None
            if self.inventory is not None:
                if to_site:
                    self._write_site(site_known_hosts(self.inventory.path), entries)
                _update(self._last_seen, self._site())
        except OSError as error:
            raise _unusable(self.path, "written", error) from error

    def _write_site(self, site: Path, entries: _Entries) -> None:
        if _conflict_in(site):
            return
        try:
            _update(site, {name: entry for name, entry in entries.items() if _is_shared(name)}, 0o644)
        except OSError as error:
            log.warning("%s cannot be written (%s), so the host keys stay in %s", site, error, self.path)


def _is_shared(name: str) -> bool:
    """Whether a system's keys go into the site's file. The keys of installers, and of machines that have lost their
    name, stay on this host. Their names have a dot."""
    return "." not in name


def _machine(name: str, inventory: Inventory | None) -> frozenset[str]:
    if inventory is None or name not in inventory.nodes:
        return frozenset()
    return machine_of(name, inventory).of("mac", "bmc")


def _news(site: _Entries, seen: _Entries, own: _Entries) -> _Entries:
    """Return the site's entries that the engine has not taken in yet. The others may still have their old names."""
    known = {key for entry in own.values() for key in (*entry.keys, *entry.former)}
    return {
        name: entry
        for name, entry in site.items()
        if entry != seen.get(name) or not known.issuperset(entry.keys or entry.former)
    }


def _merge(own: _Entries, news: _Entries) -> _Entries:
    """Return the newer entry of each system."""
    merged = news | own
    for name in own.keys() & news.keys():
        merged[name] = _newer(own[name], news[name])
    return merged


def _newer(ours: _Entry, theirs: _Entry) -> _Entry:
    if theirs.changed > ours.changed:
        return theirs.replacing(ours)
    if not _is_edited(ours, theirs):
        return ours
    # The edit gets a later date, so that it also wins on the other hosts.
    date = ours.changed + 1 if ours.changed else 0
    return replace(theirs, changed=date).replacing(ours)


def _is_edited(ours: _Entry, theirs: _Entry) -> bool:
    """Whether a person or version 0.6.0 has changed the site's keys. Otherwise they are from an older copy."""
    if theirs.keys == ours.keys:
        return False
    if theirs.changed == ours.changed:
        return True
    has_no_date = not theirs.changed
    return has_no_date and ours.former.isdisjoint(theirs.keys)


def _renames(entries: _Entries, machines: Mapping[str, Machine]) -> dict[str, str]:
    before = {
        name: Machine(entry.machine, absent=not entry.keys) for name, entry in entries.items() if _is_shared(name)
    }
    return identify(before, machines).renamed


def _moved(entries: _Entries, moves: Mapping[str, str]) -> _Entries:
    """Return the entries under their new names."""
    found = {name: entry for name, entry in entries.items() if name not in moves}
    for old in moves.keys() & entries.keys():
        entry = entries[old]
        new = moves[old]
        if entry.keys or new not in found:
            found[new] = entry.replacing(found.get(new, _Entry()))
        if not _is_shared(new) and old not in moves.values():
            # The other hosts must learn that this key is not the name's any more.
            found[old] = _Entry(changed=entry.changed + 1).replacing(entry) if entry.keys else entry
    return found


def _fits(entry: _Entry, machine: Machine | None) -> bool:
    return machine is not None and bool(entry.machine) and entry.machine == machine.of("mac", "bmc")


def _with_marks(entries: _Entries, machines: Mapping[str, Machine]) -> _Entries:
    """Return the entries with the hardware ids that their machines have now."""
    marked = {}
    for name, entry in entries.items():
        marks = machines.get(name, Machine()).of("mac", "bmc")
        marked[name] = replace(entry, machine=marks or entry.machine)
    return marked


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
            if _is_shared(name) or entry.changed:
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
