"""Whether each node restarts automatically after a panic, a hang and a power cut: yes, no, or unknown."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import chain
from typing import Final

from plasmatui.checks.bmcs import asked
from plasmatui.checks.context import Context
from plasmatui.checks.result import OK, WARNING, Found, skipped
from plasmatui.inventory.disk_layouts import layout_of
from plasmatui.inventory.ranges import fold
from plasmatui.model.command import CommandError
from plasmatui.model.facts import SystemKind
from plasmatui.model.messages import group_messages
from plasmatui.model.power_report import RestorePolicy
from plasmatui.remote.facts import read_facts
from plasmatui.remote.self_restart import SelfRestart, Watchdog, ask_self_restart
from plasmatui.storage.unlocking import Unlocking, ask_unlocking

WATCHDOG_SECONDS: Final = 300
"""Seconds, as in a generated flake. Projects that began with less have raised theirs to this, after resets of busy
machines."""

LUKS_LAYOUT: Final = {"/dev/mapper/crypted": False}
"""The device of the layout luks, which has no key file."""


class Answer(StrEnum):
    """Whether a node restarts automatically. The worst answer comes first."""

    NO = "no"
    NOT_KNOWN = "unknown"
    YES = "yes"


@dataclass(frozen=True)
class Verdict:
    """The verdict on one thing that a node needs in order to restart automatically."""

    answer: Answer
    reason: str = ""
    fix: str = ""


@dataclass(frozen=True)
class System:
    """What a running node has reported."""

    kernel: SelfRestart
    unlocking: Unlocking
    is_nixos: bool


_YES: Final = Verdict(Answer.YES)
_UNREAD: Final = Verdict(Answer.NOT_KNOWN, "its system could not be read")

_UNLOCKING: Final = {
    Unlocking.LUKS_PASSPHRASE: Verdict(
        Answer.NO,
        "its disk needs a passphrase",
        "run `systemd-cryptenroll --tpm2-device=auto DEVICE`, after reading its risk in "
        "`plasmatui help encryption unlock-with-a-tpm`",
    ),
    Unlocking.ZFS_PASSPHRASE: Verdict(
        Answer.NO, "a ZFS dataset needs a passphrase", "run `zfs set keylocation=file:///KEY_FILE DATASET`"
    ),
    Unlocking.NOT_KNOWN: Verdict(Answer.NOT_KNOWN, "it does not show whether a disk needs a passphrase"),
    Unlocking.AUTOMATIC: _YES,
}
_POLICIES: Final = {
    RestorePolicy.ALWAYS_OFF: Verdict(
        Answer.NO,
        "its power restore policy is always-off",
        "run `ipmitool chassis policy previous` on the node (`always-on` behind a UPS), "
        "or set the policy in the BMC or the firmware's setup",
    ),
    RestorePolicy.PREVIOUS: _YES,
    RestorePolicy.ALWAYS_ON: _YES,
    None: Verdict(Answer.NOT_KNOWN, "its BMC does not report a power restore policy"),
}


def judge_panic(system: System) -> Verdict:
    if system.kernel.has_crash_kernel:
        return Verdict(Answer.NOT_KNOWN, "a crash kernel takes over, and decides what happens next")
    is_reset_by_watchdog = any(each.is_armed for each in system.kernel.watchdogs)  # nothing feeds it after a panic
    if system.kernel.panic or is_reset_by_watchdog:
        return _YES
    if any(each.is_armed is None for each in system.kernel.watchdogs):
        return Verdict(Answer.NOT_KNOWN, "kernel.panic is 0, and its watchdog may or may not be armed")
    if system.is_nixos:
        fix = 'add `boot.kernelParams = [ "panic=30" ];` to its configuration'
    else:
        fix = "run `echo kernel.panic=30 > /etc/sysctl.d/90-panic.conf; sysctl --system` on the node"
    return Verdict(Answer.NO, "kernel.panic is 0", fix)


def judge_hang(system: System) -> Verdict:
    watchdogs = system.kernel.watchdogs
    if any(each.is_armed for each in watchdogs):
        return _YES
    if any(each.is_armed is None for each in watchdogs):
        return Verdict(Answer.NOT_KNOWN, "its watchdog's driver does not say whether it is armed")
    if not watchdogs:
        fix = "enable the watchdog in the firmware's setup, or give a virtual machine one"
        return Verdict(Answer.NO, "Linux finds no hardware watchdog that can reset it", fix)
    return Verdict(Answer.NO, "its watchdog is not armed", _how_to_arm(watchdogs[0], system))


def _how_to_arm(watchdog: Watchdog, system: System) -> str:
    # systemd takes the first device by default, and leaves it off if it refuses the time (src/shared/watchdog.c).
    seconds = min(WATCHDOG_SECONDS, watchdog.longest or WATCHDOG_SECONDS)
    settings = {"RuntimeWatchdogSec": f"{seconds}s"}
    if watchdog.number:
        settings["WatchdogDevice"] = f"/dev/watchdog{watchdog.number}"
    if system.is_nixos:
        lines = " ".join(f'systemd.settings.Manager.{name} = "{value}";' for name, value in settings.items())
        fix = f'add `{lines} boot.kernelParams = [ "watchdog.stop_on_reboot=1" ];` to its configuration'
    else:
        lines = " and ".join(f"`{name}={value}`" for name, value in settings.items())
        fix = (
            f"set {lines} in /etc/systemd/system.conf, add the kernel parameter `watchdog.stop_on_reboot=1`, and reboot"
        )
    if system.kernel.has_crash_kernel:
        fix = f"if a reset may cut a crash dump short, {fix}"
    # Patroni opens the device only on the leader, so an idle device may still be needed.
    return f"{fix}, unless a program such as Patroni needs the watchdog"


async def after_panic(context: Context) -> Found:
    return await _after_crash(context, judge_panic)


async def after_hang(context: Context) -> Found:
    return await _after_crash(context, judge_hang)


async def after_power_cut(context: Context) -> Found:
    async def one(node: str) -> tuple[Verdict, ...]:
        policy = await _policy(context, node)
        system = await _system(context, node)
        return policy, _UNREAD if system is None else _UNLOCKING[system.unlocking]

    return summary(await context.each(_nodes_with_a_system(context), one))


async def _after_crash(context: Context, judge: Callable[[System], Verdict]) -> Found:
    async def one(node: str) -> tuple[Verdict, ...]:
        system = await _system(context, node)
        return (_UNREAD,) if system is None else (judge(system), _UNLOCKING[system.unlocking])

    return summary(await context.each(_nodes_with_a_system(context), one))


def _nodes_with_a_system(context: Context) -> tuple[str, ...]:
    """Return the nodes that are installed or running. A blank machine has nothing to restart. One that is running may
    have a system that no login has seen yet."""
    return tuple(node for node in context.inventory.nodes if context.installed(node) or context.runs(node))


async def _policy(context: Context, node: str) -> Verdict:
    if node not in context.inventory.bmcs:
        return Verdict(Answer.NOT_KNOWN, "it has no BMC to ask")
    answer = await asked(context, node, "restore-policy")
    if isinstance(answer, Found):
        return Verdict(Answer.NOT_KNOWN, "its BMC could not be asked")
    return _POLICIES[answer.restore_policy]


async def _system(context: Context, node: str) -> System | None:
    """Return what a node reports, or None if no installed system answers. `ssh-login` says why."""

    async def read() -> System | None:
        inventory = context.inventory
        in_initrd = LUKS_LAYOUT if layout_of(inventory, inventory.nodes[node]) == "luks" else {}
        try:
            host = context.hosts().system(node)
            _, facts = await read_facts(host)
            if facts.kind is SystemKind.INSTALLER or (kernel := await ask_self_restart(host)) is None:
                return None
            return System(kernel, await ask_unlocking(host, in_initrd), is_nixos=facts.kind is SystemKind.NIXOS)
        except CommandError:
            return None

    return await context.once(f"coming back {node}", read) if context.runs(node) else None


def summary(verdicts: Mapping[str, Sequence[Verdict]]) -> Found:
    """Give each node the worst of its answers, and name equal nodes together. No answer fails the check."""
    if all(_UNREAD in each for each in verdicts.values()) and Answer.NO not in map(_worst, verdicts.values()):
        return skipped("no installed system answers over SSH")
    texts: dict[Answer, list[tuple[str, str]]] = {answer: [] for answer in Answer}
    fixes = []
    for node, found in verdicts.items():
        answer = _worst(found)
        decisive = [each for each in found if each.answer is answer and each.reason]
        reasons = ", and ".join(each.reason for each in decisive)
        texts[answer].append((node, f"{answer} ({reasons})" if reasons else answer))
        fixes += [(node, each.fix) for each in decisive if each.fix]
    doubtful = tuple(node for node, _ in (*texts[Answer.NO], *texts[Answer.NOT_KNOWN]))
    if not doubtful:
        return Found(OK, f"yes for {len(verdicts)} nodes")
    return Found(WARNING, _by_nodes(chain.from_iterable(texts.values())), _by_nodes(fixes), doubtful)


def _worst(verdicts: Sequence[Verdict]) -> Answer:
    return next(answer for answer in Answer if any(each.answer is answer for each in verdicts))


def _by_nodes(messages: Iterable[tuple[str, str]]) -> str:
    return "; ".join(f"{fold(group.nodes)}: {group.text}" for group in group_messages(messages))
