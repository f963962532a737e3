"""Asks a node whether it needs a reboot, for `reboot --if-needed`."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

import msgspec

from plasmatui.model.command import Completed
from plasmatui.model.consequences import Reboot
from plasmatui.model.facts import SystemFacts, SystemKind
from plasmatui.model.hazards import HazardKind, hazards_of
from plasmatui.model.step import Effect
from plasmatui.operations.reboot import kernels
from plasmatui.operations.runner.facts import observe_system
from plasmatui.operations.runner.site_access import Site
from plasmatui.operations.update.generations import LIMIT
from plasmatui.remote.batch import ask_batch
from plasmatui.text import clean_line, decode, last_lines

SENTINEL: Final = "/run/reboot-required"

_NOT_FOUND: Final = 127
_ZYPPER_REBOOT_NEEDED: Final = 102
_UNLESS_ANSWERED: Final = ("sh", "-c", '! command -v needs-restarting >/dev/null || exit 127; env LC_ALL=C "$@"', "sh")
ARGVS: Final = (
    ("ls", SENTINEL),
    ("ls", "/etc/debian_version"),
    kernels.ARGV,
    ("env", "LC_ALL=C", "needs-restarting", "-r"),
    (*_UNLESS_ANSWERED, "dnf", "needs-restarting", "-r"),
    (*_UNLESS_ANSWERED, "zypper", "--non-interactive", "needs-rebooting"),
)


class RebootNeed(msgspec.Struct, frozen=True):
    """A node's answer, and its reason in words. `has_newer_kernel`: one is installed that it does not run."""

    answer: Reboot
    reason: str
    has_newer_kernel: bool = False

    def __str__(self) -> str:
        verdict = {Reboot.YES: "needs a reboot", Reboot.NO: "needs no reboot"}
        return f"it {verdict.get(self.answer, 'cannot tell whether it needs a reboot')}: {self.reason}"


async def ask_reboot_need(node: str, site: Site, *, after_command: bool = False) -> RebootNeed:
    """Ask a node whether it needs a reboot. `after_command` means that a command of `--run` has just succeeded on it.
    Raises `CommandError`."""
    facts = await observe_system(node, site)
    need = reboot_need(facts, await ask_batch(site.hosts().system(node), ARGVS, limit=2 * LIMIT))
    hazards = hazards_of((Effect.STOPS_MACHINE,), site.state(node), site.failed())
    is_unfinished = not after_command and any(each.kind is HazardKind.UNFINISHED_COMMAND for each in hazards)
    if need.answer is Reboot.YES and is_unfinished:
        # An upgrade that has failed halfway asks for a reboot too, and may have left a kernel without its initrd.
        doubt = "an earlier `reboot --run` may have left its work unfinished"
        return RebootNeed(Reboot.UNKNOWN, f"{need.reason}, but {doubt}. To reboot it anyway, omit --if-needed")
    return need


def reboot_need(facts: SystemFacts, results: Sequence[Completed]) -> RebootNeed:
    """Return the answer from the results of `ARGVS`. Any yes decides, and any doubt outweighs a no."""
    sentinel, debian, boot, needs_restarting, dnf, zypper = results
    if sentinel.status == 0:
        return RebootNeed(Reboot.YES, f"{SENTINEL} exists")
    if facts.kind is SystemKind.NIXOS:
        if facts.reboot_needed:
            return RebootNeed(Reboot.YES, "its next boot has a different kernel, initrd or kernel parameters")
        return RebootNeed(Reboot.NO, "it has booted the kernel, initrd and kernel parameters of its system")
    if needs_restarting.status != _NOT_FOUND:
        of_packages = _from_needs_restarting("needs-restarting", needs_restarting)
    elif debian.status == 0:  # a dnf or zypper there is only a tool to build images
        of_packages = RebootNeed(Reboot.NO, f"{SENTINEL} does not exist, and no newer kernel is installed")
    elif dnf.status != _NOT_FOUND:
        of_packages = _from_needs_restarting("dnf needs-restarting", dnf)
    elif zypper.status != _NOT_FOUND:
        of_packages = _from_zypper(zypper)
    else:
        of_packages = RebootNeed(Reboot.UNKNOWN, "it is not NixOS, Debian or Ubuntu, and has neither dnf nor zypper")
    kernel = kernels.waiting_kernel(decode(boot.out))
    if kernel is None or of_packages.answer is Reboot.YES:
        return of_packages
    return _from_kernel(kernel)


def _from_kernel(kernel: kernels.WaitingKernel) -> RebootNeed:
    """Return the answer for a node with a newer kernel. On a minimal Debian, a kernel's package writes no
    `SENTINEL`."""
    if not kernel.has_initrd:
        answer, reason = Reboot.UNKNOWN, f"Linux {kernel.release} is installed, but /boot has no initrd for it"
    elif kernel.came_after_boot:
        answer, reason = Reboot.YES, f"Linux {kernel.release} was installed after it booted"
    else:
        answer, reason = Reboot.UNKNOWN, f"it has booted Linux {kernel.running}, although it has {kernel.release}"
    return RebootNeed(answer, clean_line(reason, 300), has_newer_kernel=True)


def _from_needs_restarting(program: str, ran: Completed) -> RebootNeed:
    """Return the answer of `needs-restarting`. Status 1 means yes (dnf-needs-restarting(8)). But those of dnf and
    zypper also end with 1 after an error, so their verdict must be in the output, too."""
    if ran.status == 0:
        return RebootNeed(Reboot.NO, f"{program} says so")
    if ran.status == 1 and re.search(rb"Reboot is (required|suggested)", ran.out):
        return RebootNeed(Reboot.YES, f"{program} says so")
    return _failed(program, ran)


def _from_zypper(ran: Completed) -> RebootNeed:
    """Return the answer of `zypper needs-rebooting`. See zypper(8), "EXIT CODES"."""
    if ran.status not in (0, _ZYPPER_REBOOT_NEEDED):
        return _failed("zypper needs-rebooting", ran)
    return RebootNeed(Reboot.YES if ran.status else Reboot.NO, "zypper needs-rebooting says so")


def _failed(program: str, ran: Completed) -> RebootNeed:
    failure = ": ".join((f"{program} exited with status {ran.status}", *last_lines(ran.err or ran.out)[-1:]))
    return RebootNeed(Reboot.UNKNOWN, clean_line(failure, 300))
