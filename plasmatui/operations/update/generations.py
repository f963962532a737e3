"""The generations of an installed system and their marks, read from the node."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from plasmatui.model.command import CommandError, Completed
from plasmatui.model.event import FactsSeen
from plasmatui.model.facts import SystemFacts, SystemKind
from plasmatui.model.system import Generation, Mark
from plasmatui.nix import generations, system_history
from plasmatui.nix.system_history import Entry
from plasmatui.nix.tools import OutputError
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.facts import observe_system
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.runner.ssh import system
from plasmatui.operations.update.generation_marks import note_marks
from plasmatui.remote.batch import ask_batch
from plasmatui.remote.facts import facts_of, parse_links, read_facts, system_of
from plasmatui.remote.retrying import ask

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

LIMIT = 60.0
"""Seconds for one query: nixos-rebuild starts slowly."""


async def observe_nixos(node: str, site: Site) -> SystemFacts:
    """Return what the node runs.

    Raises:
        CommandError: the node cannot be queried.
        NodeFailedError: "not-nixos".
    """
    return _nixos(node, await observe_system(node, site))


def nixos_facts(node: str, site: Site, ran: Completed) -> SystemFacts:
    """Record and return what the node runs, from the result of `FACTS_ARGV`. Raises as `observe_nixos`."""
    identity, facts = facts_of(node, ran)
    site.ledger.tell(node, "ssh", FactsSeen(identity, facts))
    return _nixos(node, facts)


def _nixos(node: str, facts: SystemFacts) -> SystemFacts:
    if facts.kind is not SystemKind.NIXOS:
        runs = "an installer" if facts.kind is SystemKind.INSTALLER else facts.name or "another system"
        raise NodeFailedError("not-nixos", f"{node} is not NixOS; it runs {runs}")
    return facts


async def read_history(host: Host) -> tuple[Entry, ...]:
    """Return the generations of all system profiles with their marks. Raises `CommandError`."""
    return parse_history(host.node, await ask_batch(host, system_history.ARGVS, limit=LIMIT, sudo=False))


def parse_history(node: str, results: Sequence[Completed]) -> tuple[Entry, ...]:
    """Parse the results of `history.ARGVS`. Raises `CommandError`."""
    listed, lines = (each.out.decode(errors="replace").splitlines() for each in results)
    links, count = parse_links(listed), len(lines) // 2
    if not lines or len(lines) % 2:
        raise CommandError("command-failed", f"{node}: its generations changed while they were read")
    systems = zip((line.removesuffix("/init") for line in lines[:count]), map(system_of, lines[count:]), strict=True)
    return system_history.entries(links, {path: system for path, system in systems if path in links})


async def systems_at(host: Host, paths: list[str]) -> list[str]:
    """Return the system that each path leads to, "" where there is none. Raises `CommandError`."""
    if not paths:
        return []
    ran = await ask(host, system_history.inits_argv(paths), limit=LIMIT, sudo=False, check=True)
    lines = ran.out.decode(errors="replace").splitlines()
    if len(lines) != len(paths):
        raise CommandError("command-failed", f"{host.node}: realpath printed {len(lines)} lines for {len(paths)} paths")
    return [system_of(line) for line in lines]


async def mark(work: NodeWork, marks: Mapping[str, Mark], before: Sequence[Sequence[str]] = ()) -> None:
    """Run programs, and mark systems on the node. A full disk must not fail a change that has worked, so a mark that
    fails is only logged."""
    note_marks(work.node, work.site.memory, marks)
    programs = (*before, *(system_history.mark_argv(path, word) for path, word in marks.items()))
    results = await ask_batch(system(work), programs, limit=LIMIT) if programs else []
    for (path, word), ran in zip(marks.items(), results[len(before) :], strict=True):
        if ran.status != 0 and word is not Mark.UNTRIED:  # that one gives way to any mark that exists
            work.log(f"{path} could not be marked as {word} in {system_history.MARKS}")


async def read_generations(node: str, host: Host) -> tuple[Generation, ...]:
    """Return the generations of the system profile, newest first, and then those of other profiles.

    Raises:
        CommandError: the node cannot be queried.
        NodeFailedError: it does not run NixOS, or its answer cannot be parsed.
    """
    facts = _nixos(node, (await read_facts(host))[1])
    try:
        listed = await ask(host, generations.LIST_ARGV, limit=LIMIT, sudo=False)
        if listed.status == 0:
            found = generations.parse_list(listed.out)
        else:  # a system without nixos-rebuild
            links = await ask(host, generations.LINKS_ARGV, limit=LIMIT, sudo=False, check=True)
            found = generations.parse_links(links.out.decode(errors="replace"))
    except OutputError as error:
        raise NodeFailedError("generation-drift", f"{node}: its generations cannot be read: {error}") from error
    known = await read_history(host)
    own = {each.number: each for each in known if not each.profile}
    running, booted = (system_history.entry_of(known, path, facts.generation) for path in (facts.base, facts.booted))
    upcoming = system_history.entry_of(known, facts.next, facts.generation)
    is_overruled = upcoming is not None and bool(upcoming.profile)
    result = []
    for each in found:
        generation = _generation(each, own.get(each.number), running, booted)
        result.append(replace(generation, overruled=each.current and is_overruled))
    for entry in reversed(known):
        if entry.profile:
            other = generations.Generation(
                entry.number, entry == upcoming, version=generations.version_in(entry.system)
            )
            result.append(replace(_generation(other, entry, running, booted), profile=entry.profile))
    return tuple(result)


def _generation(
    each: generations.Generation, entry: Entry | None, running: Entry | None, booted: Entry | None
) -> Generation:
    date = entry.created if entry is not None else each.date  # nixos-rebuild may print the node's local time
    return Generation(
        each.number,
        # `--json` has always had UTC here, without a zone.
        time.strftime("%Y-%m-%d %H:%M", time.gmtime(date)) if date is not None else "",  # noqa: TID251
        each.version,
        each.kernel,
        each.revision,
        each.specialisations,
        each.current,
        booted=entry is not None and entry == booted,
        active=entry is not None and entry == running,
        mark=entry.mark if entry is not None else Mark.NONE,
    )
