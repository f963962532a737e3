"""Asks a node whether it needs a reboot, for `reboot --if-needed`."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

import msgspec

from plasmatui.model.command import Completed
from plasmatui.model.consequences import Reboot
from plasmatui.model.facts import SystemFacts, SystemKind
from plasmatui.model.failed import OF_COMMAND
from plasmatui.operations.runner.facts import observe_system
from plasmatui.operations.runner.site import Site
from plasmatui.operations.update.generations import LIMIT
from plasmatui.remote.batch import ask_batch
from plasmatui.text import clean_line, last_lines

SENTINEL: Final = "/run/reboot-required"

_NOT_FOUND: Final = 127
_KERNEL_HOOKS: Final = ("/etc/kernel/postinst.d", "/usr/share/kernel/postinst.d")
ARGVS: Final = (
    ("ls", SENTINEL),
    ("env", "LC_ALL=C", "needs-restarting", "-r"),
    ("ls", "/etc/debian_version"),
    ("grep", "-Rl", "reboot-required", *_KERNEL_HOOKS),
    ("uname", "-r"),
    ("ls", "/boot"),
)


class RebootNeed(msgspec.Struct, frozen=True):
    """A node's answer, and its reason in words."""

    answer: Reboot
    reason: str

    def __str__(self) -> str:
        verdict = {Reboot.YES: "needs a reboot", Reboot.NO: "needs no reboot"}
        return f"it {verdict.get(self.answer, 'cannot tell whether it needs a reboot')}: {self.reason}"


async def ask_reboot_need(node: str, site: Site, *, after_command: bool = False) -> RebootNeed:
    """`after_command`: a command of `--run` has just succeeded on the node. Raises `CommandError`."""
    facts = await observe_system(node, site)
    need = reboot_need(facts, await ask_batch(site.hosts().system(node), ARGVS, limit=2 * LIMIT))
    if need.answer is Reboot.YES and not after_command and _has_unfinished_command(node, site):
        # An upgrade that has failed halfway asks for a reboot too, and may have left a kernel without its initrd.
        doubt = "an earlier `reboot --run` may have left its work unfinished"
        return RebootNeed(Reboot.UNKNOWN, f"{need.reason}, but {doubt}. To reboot it anyway, leave out --if-needed")
    return need


def _has_unfinished_command(node: str, site: Site) -> bool:
    """A node can be well and in service after its command has failed, as with `--no-drain`."""
    errors = (row.error for failure in site.failed() for row in failure.nodes if row.node == node)
    has_failed = any(error in OF_COMMAND for error in errors)
    return has_failed or site.state(node).may_write_firmware


def reboot_need(facts: SystemFacts, results: Sequence[Completed]) -> RebootNeed:
    """Return the answer from the results of `ARGVS`. A missing `SENTINEL` says no only where it would be written."""
    sentinel, needs_restarting, debian, hooks, release, boot = results
    if sentinel.status == 0:
        return RebootNeed(Reboot.YES, f"{SENTINEL} exists")
    if facts.kind is SystemKind.NIXOS:
        if facts.reboot_needed:
            return RebootNeed(Reboot.YES, "its next boot has another kernel, initrd or kernel parameters")
        return RebootNeed(Reboot.NO, "it has booted the kernel, initrd and kernel parameters of its system")
    if needs_restarting.status != _NOT_FOUND:
        return _from_needs_restarting(needs_restarting)
    if debian.status != 0:
        return RebootNeed(Reboot.UNKNOWN, "it is not NixOS, Debian or Ubuntu, and has no needs-restarting")
    running = release.out.decode(errors="replace").strip()
    installed = re.findall(r"^vmlinu[xz]-(\S+)$", boot.out.decode(errors="replace"), re.MULTILINE)
    newest = max(installed, key=_version, default=running)
    if not hooks.out.strip() and _version(newest) > _version(running):
        # On a minimal Debian, a kernel's package asks for no reboot. But the old kernel may also be its owner's choice.
        reason = f"it runs Linux {running} and has {newest}, but no package such as reboot-notifier writes {SENTINEL}"
        return RebootNeed(Reboot.UNKNOWN, clean_line(reason, 300))
    return RebootNeed(Reboot.NO, f"{SENTINEL} does not exist")


def _from_needs_restarting(ran: Completed) -> RebootNeed:
    """Status 1 means yes (dnf-needs-restarting(8)). But those of dnf and zypper also end with 1 after an error, so
    their verdict must be in the output, too."""
    if ran.status == 0:
        return RebootNeed(Reboot.NO, "needs-restarting says so")
    if ran.status == 1 and re.search(rb"Reboot is (required|suggested)", ran.out):
        return RebootNeed(Reboot.YES, "needs-restarting says so")
    failure = ": ".join((f"needs-restarting ended with status {ran.status}", *last_lines(ran.err or ran.out)[-1:]))
    return RebootNeed(Reboot.UNKNOWN, clean_line(failure, 300))


def _version(release: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d{1,9}", release)]
