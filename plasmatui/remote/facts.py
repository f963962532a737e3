"""Reads which machine answers at a node's address and what it runs: one round trip."""

from __future__ import annotations

import json
import re
import time
import weakref
from typing import TYPE_CHECKING, Final

from plasmatui.model.command import CommandError, Completed
from plasmatui.model.facts import BOOT_ID, Identity, SystemFacts, SystemKind
from plasmatui.paths import lock
from plasmatui.remote.answers import errors_of, script, until_answered
from plasmatui.remote.retrying import ask
from plasmatui.text import clean_line
from plasmatui.trace import surprises

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

TIMEOUT: Final = 60.0
MAX_BYTES: Final = 1024 * 1024

_PROFILES: Final = "/nix/var/nix/profiles"
_PROFILE: Final = f"{_PROFILES}/system"
_BOOTED, _RUNNING = "/run/booted-system", "/run/current-system"
_HOSTNAME: Final = "/proc/sys/kernel/hostname"
_RELEASE: Final = "/etc/os-release"
_DMI: Final = "/sys/class/dmi/id"  # only root can read UUID and serial number
_PARAMETERS: Final = (f"{_BOOTED}/kernel-params", f"{_PROFILE}/kernel-params")
_FILES: Final = (
    *(BOOT_ID, _HOSTNAME, _RELEASE, f"{_RUNNING}/nixos-version", *_PARAMETERS),
    *(f"{_DMI}/product_uuid", f"{_DMI}/product_serial", f"{_DMI}/product_name"),
    # A bond gives all its ports one address; each port's own is the second file.
    *("/sys/class/net/*/address", "/sys/class/net/*/bonding_slave/perm_hwaddr"),
)
_PATHS: Final = (
    *(f"{system}/init" for system in (_RUNNING, _BOOTED, _PROFILE)),
    *(f"{system}/{part}" for part in ("kernel", "initrd", "kernel-modules") for system in (_BOOTED, _PROFILE)),
)
_LINKS: Final = r"-type l -printf '%p\t%T@\t%l\n'"
_QUESTIONS: Final = (
    f"grep -sH . {' '.join(_FILES)} | grep .",  # the first fails if any file is missing
    f"realpath --canonicalize-missing -- {' '.join(_PATHS)}",
    f"find {_PROFILES} -maxdepth 2 {_LINKS}",
    f"find {_PROFILE}/specialisation/ -maxdepth 1 {_LINKS}",
    f"find {_BOOTED}/specialisation/ -maxdepth 1 {_LINKS}",
    "nixos-version --json",
)
FACTS_ARGV: Final = script(*_QUESTIONS)
_MAC: Final = re.compile(r"[0-9a-f]{2}(:[0-9a-f]{2}){5}")

_REFUSING: Final[weakref.WeakSet[Host]] = weakref.WeakSet()
"""Hosts whose sudo has refused. They are not asked again: each refusal is logged there, or mailed to an admin."""

Links = dict[str, tuple[float, str]]
"""Time and target of symbolic links, by path."""


def sudo_for_reading(host: Host) -> bool | None:
    """Return the argument `sudo` for a query that is worth asking without root, too. `read_facts` finds it out."""
    return False if host in _REFUSING else None


async def read_facts(host: Host, *, quiet: bool = False) -> tuple[Identity, SystemFacts]:
    """Return the identity and the system of the machine that answers. Only root may read the UUID, so sudo is used
    where the node has it. `quiet`: a login shell that prints text is an error.

    Raises:
        CommandError: it cannot be reached, or its answer is not understood.
    """
    try:
        ran = await ask(host, FACTS_ARGV, limit=TIMEOUT, sudo=sudo_for_reading(host), most=MAX_BYTES)
    except CommandError as error:
        if error.id != "sudo-refused":
            raise
        _REFUSING.add(host)
        return await read_facts(host, quiet=quiet)
    if quiet and ran.out and not ran.out.startswith(BOOT_ID.encode()):
        await until_answered(host.boot_id)  # its error names that cause
    return facts_of(host.node, ran)


def facts_of(node: str, ran: Completed) -> tuple[Identity, SystemFacts]:
    """Return the identity and the system from the result of `FACTS_ARGV`."""
    output = ran.out.decode(errors="replace")
    if (found := parse_facts(output, time.time())) is None:
        shown = clean_line(errors_of(ran) or output, 120)
        origin = surprises.not_understood(ran.out, "a part is missing")
        raise CommandError("command-failed", f"{node}: what it runs cannot be read: {shown or 'no output'}{origin}")
    return found


def parse_facts(output: str, at: float) -> tuple[Identity, SystemFacts] | None:
    """Parse the output of `FACTS_ARGV`. Return None if a part is missing."""
    sections = [part.splitlines() for part in re.split(r"^--$\n?", output, flags=re.MULTILINE)]
    if len(sections) != len(_QUESTIONS):
        return None
    files: dict[str, list[str]] = {}
    for line in sections[0]:
        path, _, text = line.partition(":")
        files.setdefault(path, []).append(text if path in _PARAMETERS else clean_line(text.strip(), 200))
    first = {path: lines[0] for path, lines in files.items()}
    macs = {text for path, text in first.items() if path.startswith("/sys/class/net/") and _MAC.fullmatch(text)}
    identity = Identity(
        "ssh",
        at,
        uuid=first.get(f"{_DMI}/product_uuid", "").lower(),
        serial=first.get(f"{_DMI}/product_serial", ""),
        macs=tuple(sorted(macs - {"00:00:00:00:00:00"})),
        hostname=first.get(_HOSTNAME, ""),
        model=first.get(f"{_DMI}/product_name", ""),
        own_host=first.get(BOOT_ID) == lock.boot_id(),
    )
    release = {key: value.strip("\"'") for key, _, value in (line.partition("=") for line in files.get(_RELEASE, ()))}
    name, boot_id = release.get("PRETTY_NAME") or release.get("ID", ""), first.get(BOOT_ID, "")
    if release.get("VARIANT_ID") == "installer":
        return identity, SystemFacts(at, SystemKind.INSTALLER, name, boot_id)
    # Systems derived from NixOS have other names in os-release, so the layout decides.
    paths = [clean_line(line, 300) for line in sections[1]]
    if len(paths) != len(_PATHS) or not (running := system_of(paths[0])):
        return identity, SystemFacts(at, SystemKind.OTHER, name, boot_id)
    booted, profile = system_of(paths[1]), system_of(paths[2])
    links = parse_links(sections[2])
    specialisation, base = _specialisation(running, (profile, sections[3]), (booted, sections[4]))
    own_profile = _in_newer_profile(base, links)
    differs = paths[3::2] != paths[4::2] or first.get(_PARAMETERS[0]) != first.get(_PARAMETERS[1])
    number = re.search(r"-(\d+)-link$", links.get(_PROFILE, (0.0, ""))[1])
    return identity, SystemFacts(
        at,
        SystemKind.NIXOS,
        name,
        boot_id,
        running,
        booted,
        next=base if own_profile else profile,
        profile=profile,
        generation=int(number[1][:9]) if number else 0,
        specialisation=specialisation,
        base=base,
        version=first.get(f"{_RUNNING}/nixos-version", ""),
        revision=_revision(sections[5]),
        # A container has nothing to reboot into: it has no booted system, or one without a link to a kernel.
        reboot_needed=bool(booted and profile) and paths[3] != f"{booted}/kernel" and not own_profile and differs,
    )


def system_of(init: str) -> str:
    """Return the system that contains a resolved path of `init`, or "" if it is not in the Nix store."""
    return init.removesuffix("/init") if re.fullmatch(r"/nix/store/[^/\s]+/init", init) else ""


def parse_links(lines: list[str]) -> Links:
    """Parse lines of `find -printf '%p\\t%T@\\t%l\\n'`."""
    found = (re.fullmatch(r"([^\t]+)\t(\d+(?:\.\d+)?)\t([^\t]+)", line) for line in lines)
    return {each[1]: (float(each[2]), each[3]) for each in found if each is not None}


def _specialisation(running: str, *parents: tuple[str, list[str]]) -> tuple[str, str]:
    for parent, lines in parents:
        for path, (_, target) in parse_links(lines).items():
            if target == running != parent:
                return clean_line(path.rpartition("/")[2], 80), parent
    return "", running


def _in_newer_profile(system: str, links: Links) -> bool:
    """Whether a system is the current one of a profile that was set later than the system profile."""

    def current(profile: str) -> tuple[float, str]:
        name = links.get(profile, (0.0, ""))[1].rpartition("/")[2]
        return links.get(f"{profile.rpartition('/')[0]}/{name}", (0.0, ""))

    others = (current(path) for path in links if "/system-profiles/" in path and not path.endswith("-link"))
    return any(target == system and time_ >= current(_PROFILE)[0] for time_, target in others)


def _revision(lines: list[str]) -> str:
    try:
        return clean_line(str(json.loads("".join(lines)).get("configurationRevision") or ""), 80)
    except (ValueError, AttributeError, RecursionError):
        return ""
