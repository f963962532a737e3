"""Checks the installed system after a boot: it must be the expected one, and the machine must really have rebooted."""

from __future__ import annotations

from plasmatui.model.command import CommandError
from plasmatui.model.operation import Step
from plasmatui.model.words import Stage
from plasmatui.operations.install.boot_order import arranged
from plasmatui.operations.members.passphrase import answers_while as answers_while  # released under this module
from plasmatui.operations.members.passphrase import wait_for_system
from plasmatui.operations.power.boot_after import boot_after
from plasmatui.operations.runner.endings import NodeFailedError
from plasmatui.operations.runner.site import Site
from plasmatui.operations.runner.ssh import system
from plasmatui.operations.runner.work import NodeWork
from plasmatui.remote.asking import ask

BACK_LIMIT = 1800.0
"""Seconds from the reboot to the new system's SSH. Memory tests and a first boot are slow."""

ASK_LIMIT = 30.0


def system_steps(node: str, site: Site) -> tuple[Step, ...]:
    """Return the steps that watch the machine come up with its new system."""
    return (
        Step(
            "wait-system",
            "Wait until the new system answers on SSH with its own host key",
            f"ssh {node} cat /proc/sys/kernel/random/boot_id",
            BACK_LIMIT,
        ),
        Step(
            "check-system",
            "Check that it runs the system that was built",
            f"ssh {node} readlink -f /run/current-system",
            ASK_LIMIT,
        ),
    )


async def wait_system(work: NodeWork, toplevel: str) -> None:
    """Run the steps of `system_steps`.

    Raises:
        NodeFailedError: "rebooted-to-network": the installer came up again; a boot's finding if the boot stopped.
    """
    limit = BACK_LIMIT * 0.95
    try:
        await work.look("wait-system", lambda: wait_for_system(work, limit, look=lambda: _look_at_boot(work)))
        await work.look("check-system", lambda: _check(work, toplevel))
    except NodeFailedError as error:
        if problems := arranged(work).problems:
            error.message = f"{error.message.removesuffix('.')}. {problems}"
        raise
    work.site.boots.stage(work.node, Stage.DISK_BOOT, "done", "the new system answers on SSH")


def _look_at_boot(work: NodeWork) -> None:
    boot = boot_after(work, "reboot", "power-up")
    if boot is None:
        return
    if boot.stages:
        work.progress(boot.stages[-1].stage.words, boot.stages[-1].percent)
    if boot.outcome == "installer-up":
        raise NodeFailedError(
            "rebooted-to-network",
            f"{work.node} came up in the installer again instead of its new system. Run `plasmatui bootdev disk "
            f"{work.node} --persistent`, or change the boot order in its firmware.",
        )


async def _check(work: NodeWork, toplevel: str) -> None:
    try:
        ran = await ask(system(work), ("readlink", "-f", "/run/current-system"), limit=ASK_LIMIT, check=True)
    except CommandError as error:
        raise NodeFailedError(error.id, error.message) from error
    found = ran.out.decode(errors="replace").strip()
    if found != toplevel:
        raise NodeFailedError(
            "generation-drift",
            f"{work.node} runs a different system from the one that was installed",
            (f"{found} instead of {toplevel}",),
        )
