"""A node's state in words, for `plasmatui nodes`, the Nodes view and the details of a node."""

from __future__ import annotations

import time
from collections.abc import Iterable

from plasmatui.model.health import GroupState
from plasmatui.model.node import Node, NodeState, StageState
from plasmatui.report.conditions import Work
from plasmatui.report.glyphs import PLAIN
from plasmatui.report.node_summary import standing
from plasmatui.report.overdue import slow
from plasmatui.report.systems import load_of, nixpkgs_date, revision_of, role_of

HEADER = ("NODE", "POWER", "STATE", "TIME", "SYSTEM", "GEN", "ROLE", "LOAD", "FINDINGS", "DETAIL")
"""Columns of `plasmatui nodes`. The table of the Nodes view has the same; the longest text comes last here."""


def row(node: Node, state: NodeState, now: float, work: Work | None, groups: Iterable[GroupState]) -> tuple[str, ...]:
    """Return the cells of a node's row below `HEADER`, "" where there is nothing to say."""
    found, system = standing(state, PLAIN, now, work), state.facts.system
    return (
        state.name,
        state.power.value,
        found.word,
        found.time,
        _with_nixpkgs_date(state),
        str(system.generation or "") if system is not None else "",
        role_of(node, groups),
        load_of(state),
        finding_words(state),
        found.detail.text,
    )


def system_words(state: NodeState) -> str:
    """Return the revision of a node's system, and whether it needs a reboot."""
    return revision_of(state) + " reboot" * state.needs_reboot


def _with_nixpkgs_date(state: NodeState) -> str:
    """Add the date to a revision. A version has it already."""
    date = nixpkgs_date(state)
    has_revision = state.facts.system is not None and state.facts.system.revision
    return f"{system_words(state)} ({date})" if date and has_revision else system_words(state)


def lifecycle_words(state: NodeState) -> str:
    """Return the lifecycle with the node's flags: `drained locked`."""
    return " ".join((state.lifecycle, *state.flags))


def finding_words(state: NodeState) -> str:
    return " ".join(finding.id for finding in state.findings)


def stage_words(stage: StageState | None, now: float | None = None) -> str:
    """Describe a stage: `loading initrd 43 %`, `loading iPXE 2.4x usual`, `asking DHCP failed`."""
    now = time.time() if now is None else now
    if stage is None:
        return "-"
    running = now - stage.since if stage.since and stage.state == "running" else None
    parts = [
        stage.stage.words,
        "failed" if stage.state == "failed" else "",
        f"{stage.percent:.0f} %" if stage.percent is not None and stage.state == "running" else "",
        slow(running, stage.usual),
    ]
    return " ".join(part for part in parts if part)


def boot_words(state: NodeState) -> str:
    """Describe the boot override: "pxe once uefi", with "unverified" or "reverted" according to the read-back."""
    boot = state.boot
    if boot is None:
        return ""
    words = [str(boot.device)]
    if boot.device != "none":
        words.append("always" if boot.persistent else "once")
        if boot.uefi is not None:
            words.append("uefi" if boot.uefi else "bios")
    if state.boot_verified is False:
        words.append("reverted")
    return " ".join(words)
