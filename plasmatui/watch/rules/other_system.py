"""Recognises a system that is not the node's, such as an old one on another disk.

The console only raises the doubt, by the name at the login prompt or by the distribution's greeting. A system that
answers on SSH with the node's host key is the node's, whatever it calls itself.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final

from plasmatui.base.hostnames import short_host_name
from plasmatui.model.boot import OTHER_SYSTEM, Signal, SignalKind
from plasmatui.model.identity import is_other_name
from plasmatui.model.words import Stage
from plasmatui.watch.facts import is_login_to_own_system
from plasmatui.watch.rules.diagnosis import Case, Hit, Rule

K = SignalKind

GRACE: Final = 30.0
"""Seconds that SSH gets to dispel the doubt, if the console contradicts the system that was built."""

RENAMED_GRACE: Final = 180.0
"""The same if the system may have got a new name. sshd may wait 120 s for systemd-networkd-wait-online."""

_NAMED_SYSTEM: Final = re.compile(r"-nixos-system-(?!unnamed-)(.+)")
"""NixOS names a system's store path by its host name and version. An "unnamed" one takes its name from DHCP."""

_NOT_NIXOS: Final = re.compile(r"Ubuntu|Debian|Red Hat|CentOS|Rocky|AlmaLinux|Oracle|Fedora|SUSE|Arch Linux|Flatcar")
"""A site may give NixOS a name of its own (system.nixos.distroName), so only known names count."""


@dataclass(frozen=True)
class Doubt:
    """Why the system that is up seems to be another, and the seconds after which that counts as certain."""

    cause: str
    evidence: list[Signal]
    grace: float


def doubt_of(case: Case) -> Doubt | None:
    """Return what speaks against the system that has come up from a disk, or None."""
    facts = case.reading.facts
    for mark in facts.find(K.STAGE_FAILED):
        if mark.last.code == Stage.DISK_BOOT and mark.last_order > case.after(K.STAGE_DONE):
            return Doubt(mark.last.evidence.text, [mark.last], grace=0.0)
    prompts = [mark.first for mark in facts.find(K.LOGIN) if mark.first.host]
    prompts = prompts or [mark.first for mark in facts.find(K.SSH_UP)]  # sshd starts before the prompt names a host
    if not case.reading.disk or not prompts:
        return None
    if _has_answered(case):
        return None
    return _doubt_at_prompt(case, prompts[0])


def _has_answered(case: Case) -> bool:
    facts = case.reading.facts
    if any(is_login_to_own_system(mark.first) for mark in facts.find(K.BOOT_ID, K.STAGE_DONE)):
        return True
    # The first login ever has no boot id to compare, so it leaves no signal.
    return case.last_login is not None and facts.begin is not None and case.last_login.at >= facts.begin


def _doubt_at_prompt(case: Case, prompt: Signal) -> Doubt | None:
    expected = case.reading.facts.expected
    hostname = "" if case.last_login is None else case.last_login.hostname
    if expected is None and not is_other_name(hostname):
        return None  # nothing is known about the node's system
    toplevel = "" if expected is None else expected.file
    last_name = hostname if expected is None else expected.host
    greetings = [mark.last for mark in case.reading.facts.find(K.SYSTEMD) if mark.last.code == "greeting"]
    distribution = greetings[0].text if greetings else ""
    name = f" with the name {prompt.host}" if prompt.host else ""
    cause = f"Another system has booted: {distribution or 'one'}{name}."
    evidence = [*greetings, prompt]

    if toplevel and _NOT_NIXOS.search(distribution):
        return Doubt(cause, evidence, GRACE)
    if not is_other_name(prompt.host, case.reading.node, last_name):
        return None
    built = _NAMED_SYSTEM.search(toplevel)
    if built is None:
        return Doubt(cause, evidence, RENAMED_GRACE)
    has_built_name = built[1].lower().startswith(short_host_name(prompt.host) + "-")
    return None if has_built_name else Doubt(cause, evidence, GRACE)


def _other_system(case: Case) -> Hit | None:
    doubt = doubt_of(case)
    if doubt is None:
        return None
    # Later signals, such as a renewed lease, must not begin the wait anew.
    heard_at = case.reading.facts.heard_at
    age = case.waited + max(0.0, heard_at - (doubt.evidence[-1].wall or heard_at))
    if age < doubt.grace and not case.at_end:
        return None
    return Hit(doubt.cause, doubt.evidence)


OTHER_SYSTEM_RULE: Final = Rule(OTHER_SYSTEM, Stage.FIRST_BOOT, _other_system, (K.LOGIN, K.SSH_UP, K.STAGE_FAILED))
