"""The goals of `wait_for_boot`: how each is seen to be reached, and what puts it out of reach."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from plasmatui.inventory.machines import BootWay
from plasmatui.model.boot import OTHER_SYSTEM, BootTimeline
from plasmatui.model.command import CommandError
from plasmatui.model.words import Stage
from plasmatui.operations.disk_unlock.passphrase import in_background, wait_for_system, while_unlocking
from plasmatui.operations.power import virtual_cd
from plasmatui.operations.power.address_learning import Learner
from plasmatui.operations.power.architecture import check_architecture
from plasmatui.operations.power.boot_wait import Goal, failure_of
from plasmatui.operations.power.firewall import FirewallWatch
from plasmatui.operations.power.stalled_boot import LOOP_LIMIT, SETTLED
from plasmatui.operations.power.started_boot import boot_after
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.runner.node_work import NodeWork
from plasmatui.operations.runner.polling import Polls

if TYPE_CHECKING:
    from plasmatui.remote.waiting import Try

TO_NETWORK: Final = "rebooted-to-network"
WRONG_BOOT: Final = "wrong-boot"

PROBE: Final = 10.0
"""Seconds between two SSH attempts while logs and console show nothing."""

OTHER_KEY_TIMEOUT: Final = 30.0
"""Seconds for which a new system may show another host key at its login prompt."""


class _FromDisk(Goal):
    """A goal of a boot from the disk. Firmware may try the network first, and a system overcomes many errors. So only a
    dead end stops such a boot.

    Args:
        toplevel: the store path of the system; "" for the one that the node was last known to boot next.
        is_new: it was just installed, so nothing that is known of the node's earlier system holds.
    """

    def __init__(self, *, toplevel: str = "", is_new: bool = False) -> None:
        self._toplevel = toplevel
        self._is_new = is_new
        self._announced_for = 0

    def check(self, work: NodeWork, boot: BootTimeline) -> None:
        if boot.number != self._announced_for:  # the journal keeps only the signals of the present boot
            self._announced_for = boot.number
            self._announce(work)
        if boot.outcome == "installer-up":
            raise NodeFailedError(
                TO_NETWORK,
                f"{work.node} came up in the installer instead of the system on its disk.",
                remedy=f"Run `plasmatui bootdev disk {work.node} --persistent`, or change the boot order in its "
                "firmware.",
            )
        if boot.error is not None and boot.error.id == OTHER_SYSTEM:
            raise failure_of(work.node, boot.error)

    def has_stopped(self, work: NodeWork, boot: BootTimeline) -> bool:
        return boot.dead_end

    def _announce(self, work: NodeWork) -> None:
        """Tell the timeline which system is to come."""
        facts = work.site.state(work.node).facts
        identity = facts.identity("ssh")
        if self._is_new:
            work.site.boots.expect(work.node, self._toplevel, "")
        elif facts.system is not None and identity is not None:
            work.site.boots.expect(work.node, self._toplevel or facts.system.next, identity.hostname)


class System(_FromDisk):
    """The goal that the node's system answers on SSH. An encrypted disk is opened, or holds the node: see
    `wait_for_system`.

    Args:
        other_than: the id of the boot before.
    """

    def __init__(self, *, other_than: str = "", toplevel: str = "", is_new: bool = False) -> None:
        super().__init__(toplevel=toplevel, is_new=is_new)
        self._other_than = other_than
        self._has_other_key = False
        self._other_key_since: float | None = None

    async def reach(self, work: NodeWork, timeout: float, follow: Callable[[], None]) -> None:
        self._announce(work)
        await wait_for_system(work, timeout, other_than=self._other_than, look=follow, on_try=self._note)

    def _note(self, attempt: Try) -> None:
        from plasmatui.remote.connection_errors import Why

        self.old_boot_answers = attempt.same_boot
        self._has_other_key = attempt.why is Why.HOST_KEY

    def check(self, work: NodeWork, boot: BootTimeline) -> None:
        super().check(work, boot)
        # An earlier installation on another disk looks the same on the console, but lacks the new host key.
        if not (self._is_new and self._has_other_key and boot.outcome == "healthy"):
            self._other_key_since = None
        elif self._other_key_since is None:
            self._other_key_since = time.monotonic()
        elif time.monotonic() - self._other_key_since >= OTHER_KEY_TIMEOUT:
            self._other_key_since = None
            cause = (
                "A system without the installed SSH host key has booted. It is another one, unless your configuration "
                "gives sshd other keys."
            )
            work.site.boots.stage(work.node, Stage.DISK_BOOT, "failed", cause)


class LoginPrompt(_FromDisk):
    """The goal that the timeline shows that the system on the disk is up. This needs no login."""

    async def reach(self, work: NodeWork, timeout: float, follow: Callable[[], None]) -> None:
        self._announce(work)
        await while_unlocking(work, poll_until(work, lambda: self._is_shown(work), timeout, follow))

    async def _is_shown(self, work: NodeWork) -> bool:
        boot = boot_after(work, "power-up")
        return boot is not None and boot.outcome == "healthy"


class FromNetwork(Goal):
    """A goal that needs each stage of a network boot, so that any error stops the boot."""

    after_halt = SETTLED

    def check(self, work: NodeWork, boot: BootTimeline) -> None:
        if boot.network_error is not None and (boot.is_up_from_disk or boot.dead_end):
            cause = f"The network boot failed, so it fell back to its disk. {boot.network_error.cause}"
            raise failure_of(work.node, replace(boot.network_error, id=WRONG_BOOT, cause=cause))

    def has_stopped(self, work: NodeWork, boot: BootTimeline) -> bool:
        return (boot.outcome == "stopped" or boot.dead_end) and not iso_still_tries(work, boot)


class Installer(FromNetwork):
    """The goal that something is up that may be our installer. The steps after the wait check whether it is."""

    def __init__(self, learner: Learner) -> None:
        self._learner = learner
        self._is_learning = False

    async def reach(self, work: NodeWork, timeout: float, follow: Callable[[], None]) -> None:
        firewall = FirewallWatch(work, work.history.begun("power-up"))

        async def is_reached() -> bool:
            if await self._is_up(work) or probe.done():
                return True
            self.obstacle = (
                "no request came after this host's DHCP offer. Check its firewall" if firewall.poll() else ""
            )
            return False

        try:
            async with in_background(_probe(work), f"probe {work.node}") as probe:
                await poll_until(work, is_reached, timeout, follow)
        except NodeFailedError as error:
            raise firewall.explain(error) from None
        finally:
            firewall.clear()

    async def _is_up(self, work: NodeWork) -> bool:
        self._is_learning = await self._learner.poll()
        check_architecture(work)
        await virtual_cd.eject_if_kernel_runs(work)
        boot = boot_after(work, "power-up")
        if boot is None:
            return False
        device_is_unknown = any(span.stage is Stage.DISK_BOOT and span.inferred for span in boot.stages)
        return boot.outcome == "installer-up" or (boot.is_up_from_disk and device_is_unknown)

    def check(self, work: NodeWork, boot: BootTimeline) -> None:
        super().check(work, boot)
        if boot.is_up_from_disk:
            raise NodeFailedError(
                WRONG_BOOT,
                f"{work.node} came up from its disk instead of the network. Check the boot order in its firmware. "
                f"`plasmatui timeline {work.node}` shows whether the boot server answered.",
            )

    def has_stopped(self, work: NodeWork, boot: BootTimeline) -> bool:
        return not self._is_learning and super().has_stopped(work, boot)


async def poll_until(
    work: NodeWork, is_reached: Callable[[], Awaitable[bool]], timeout: float, follow: Callable[[], None]
) -> None:
    """`Goal.reach` for a goal that is polled. `is_reached` may ask a person, so its time does not count."""
    waited = 0.0
    while waited < timeout:
        work.check_identity()
        if await is_reached():
            return
        follow()
        before = time.monotonic()
        await work.site.boots.news(work.node, 1.0)
        waited += time.monotonic() - before
    raise TimeoutError


def iso_still_tries(work: NodeWork, boot: BootTimeline) -> bool:
    """Whether the ISO's script may yet reach the server. It tries the NICs in turn, and shows each failure."""
    gave_up = any(finding.id == "iso-no-network" for finding in boot.findings)
    if gave_up or not boot.stages or work.site.inventory().boot_way(work.node) is not BootWay.CD:
        return False
    span = boot.stages[-1]
    return span.stage is Stage.IPXE_SCRIPT and time.time() - (span.heard or span.begin or 0.0) < LOOP_LIMIT


async def _probe(work: NodeWork) -> None:
    """Wait until SSH answers at the installer's address. This detects machines that boot without console output."""
    from plasmatui.remote.target import NoAddressError, Role

    while boot_after(work, "power-up") is None:
        await work.site.boots.news(work.node, PROBE)
    await asyncio.sleep(PROBE)
    async for _ in Polls(PROBE):
        try:
            await work.site.hosts().offered(work.node, Role.INSTALLER)
        except NoAddressError:
            continue  # it may be learnt yet
        except CommandError as error:
            work.log_attempt(error.fault)
        else:
            return
