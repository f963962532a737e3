"""The most important fact about a node in words, for its tile and its row."""

from __future__ import annotations

import msgspec

from plasmatui import units
from plasmatui.model.health import IN_INSTALLER, ON_PURPOSE, state_word
from plasmatui.model.judgement import Fault, judge
from plasmatui.model.node import NodeState, StageState
from plasmatui.model.progress import Overdue, estimate, spent
from plasmatui.model.step import Effect, Phase, StepRecord
from plasmatui.model.words import BmcStatus, Health, Lifecycle, Power, Stage, without_node
from plasmatui.report import glyphs
from plasmatui.report.conditions import MOVING, OF_VERDICT, Condition, Work, colour_of, condition_of
from plasmatui.report.fault_text import fault_text
from plasmatui.report.faults import fault_words, faults_to_show, serials_of
from plasmatui.report.faults import words_of as words_of  # released under this module
from plasmatui.report.glyphs import Glyphs
from plasmatui.report.lines import Cell
from plasmatui.report.operation import activity, asks, question, reason, running_step, watches_boot
from plasmatui.report.overdue import is_late, ratio_of, times
from plasmatui.text import clean_line

_USUAL = frozenset((Lifecycle.ACTIVE, Lifecycle.READY, Lifecycle.ENROLLED, Lifecycle.INSTALLED))
_DOING = {
    Phase.BUILD: "building",
    Phase.COPY: "copying system",
    Phase.DRAIN: "draining",
    Phase.LEAVE: "leaving",
    Phase.WIPE: "partitioning",
    Phase.ERASE: "erasing",
    Phase.INSTALL: "installing",
    Phase.SWITCH: "switching",
    Phase.REBOOT: "rebooting",
    Phase.JOIN: "joining",
    Phase.BACKUP: "backing up",
    Phase.RESTORE: "restoring",
    Phase.CHECK: "checking health",
    Phase.UNDRAIN: "undraining",
    Phase.GO_BACK: "rolling back",
}
"""Phases in words that fit a tile. During the other phases, the tile names the operation."""

_STAGES = tuple(Stage)
_BOOTS = (
    _STAGES[: _STAGES.index(Stage.SSH_READY) + 1],
    (*_STAGES[: _STAGES.index(Stage.FIRMWARE) + 1], *_STAGES[_STAGES.index(Stage.REBOOT) :]),
)
"""The stages of a boot from the network, and of one from the disk."""

LOCKED = "locked"
"""Flag of a locked node."""
_REPEATED = frozenset(("bmc", "console", "health", "stage"))
"""Kinds of events that repeat other columns or are soon out of date."""


def role(name: str) -> str:
    """Return the style name of a colour role, "" for plain text."""
    return f"role-{name}" if name else ""


def cell(text: str, name: str = "") -> Cell:
    return Cell(text, role(name))


def name_cell(state: NodeState) -> Cell:
    """Return a node's name in the colour of its worst fault."""
    worst = judge(state).worst
    return Cell(clean_line(state.name, 64), "" if worst is None else colour_of(OF_VERDICT[worst.verdict]))


def bmc_cell(state: NodeState, glyph: Glyphs) -> Cell:
    name, role = glyphs.BMC[state.bmc.status]
    word = clean_line(state.bmc.finding, 40) or str(state.bmc.status)
    if state.bmc.status is BmcStatus.UP and state.bmc.latency_ms:
        word += f" {state.bmc.latency_ms:.0f}ms"
    return cell(f"{glyph[name]} {word}", role)


def lifecycle_cell(state: NodeState, glyph: Glyphs) -> Cell:
    implied = (LOCKED, "cordoned") if state.lifecycle is Lifecycle.DRAINED else (LOCKED,)
    flags = [clean_line(flag, 16) for flag in state.flags if flag not in implied]
    locked = [LOCKED] if LOCKED in state.flags else []  # first, since the column is narrow
    text = " ".join((*locked, str(state.lifecycle), *flags))
    usual = state.lifecycle in _USUAL and not state.flags
    busy = state.lifecycle.at_work
    return cell(text, "busy" if busy else "muted" if usual else "warning")


def health_cell(state: NodeState, glyph: Glyphs) -> Cell:
    word = state_word(state)
    if word in ON_PURPOSE:
        return cell(glyph["none"] if word == "off" else word, "muted")
    name, role = glyphs.HEALTH[state.health]
    return cell(f"{glyph[name]} {word}", role)


class Standing(msgspec.Struct, frozen=True):
    """The status that a node's tile and row show.

    Attributes:
        word: the condition more exactly. style: of the word.
        time: its age or duration, with the time left. spent: the duration alone.
        progress: from 0 to 1, None if not known.
    """

    condition: Condition
    word: str
    style: str = ""
    detail: Cell = Cell()
    time: str = ""
    progress: float | None = None
    spent: str = ""


def standing(state: NodeState, glyph: Glyphs, now: float, work: Work | None = None) -> Standing:
    """Return the status that a node's tile and row show. `now` is in Unix seconds; times are left out if it is 0."""
    condition = condition_of(state, work)
    if condition in MOVING:
        return _running(condition, state, now, work)
    if work is not None and condition is Condition.HELD:
        word = "needs an answer" if asks(work.node) else "held"
        return Standing(condition, word, "role-warning", cell(question(work.node) or work.held, "warning"))
    if work is not None and condition is Condition.QUEUED:
        why = work.node.message or f"{work.order}, operation {work.number}"
        return Standing(condition, "queued", "role-muted", cell(why, "muted"))
    if state.in_rescue and not state.finding(IN_INSTALLER):
        detail = f"It is running the installer. `plasmatui boot {state.name} --disk` starts its system."
        return Standing(condition, "in rescue", "role-mark", Cell(reason(work.node) if work else detail))
    failed = condition is Condition.FAILED
    faults = faults_to_show(state)
    if faults and OF_VERDICT[faults[0].verdict] is condition:
        return _found(condition, state, faults, now)
    if work is not None and failed:
        return Standing(condition, f"{work.order} failed", "role-error", Cell(reason(work.node) or work.node.error))
    return _quiet(condition, state, glyph, now, failed=work is not None)


def _found(condition: Condition, state: NodeState, faults: list[Fault], now: float) -> Standing:
    worst = faults[0]
    time = f"for {units.age(now - worst.since)}" if worst.since and now else ""
    of_worst = [worst] if worst.read else [each for each in faults if each.finding.id == worst.finding.id]
    details = "; ".join(fault_text(state, of_worst, now).details)
    serial = serials_of((worst,))  # it comes first, because the end may be cut off
    detail = Cell(clean_line(f"{serial}: {details}" if serial else details, 240))
    return Standing(condition, fault_words(state, faults), colour_of(condition), detail, time)


def silenced_words(state: NodeState) -> str:
    """Name the parts whose faults are silenced: `PSU2 silenced`, "" if there are none."""
    silenced = judge(state).silenced
    return fault_words(state, silenced) if silenced else ""


def _running(condition: Condition, state: NodeState, now: float, work: Work | None) -> Standing:
    """Return the status of a node that boots, or on which an operation runs. Time and progress are those of the node's
    whole part in an operation, else those of the boot."""
    work = None if work is None or work.node.state.ended else work
    stage = state.stage if state.stage is not None and state.stage.outcome == "running" else None
    step = running_step(work.node) if work is not None else None
    seconds, time, progress, overdue = _times(stage, now, work) if now else (0.0, "", None, None)
    word, detail, slow = work.order if work is not None else f"operation {state.operation}", "", False
    if step is not None:
        word = _doing(state, step) or word
    if stage is not None:
        ratio = ratio_of(stage, now) or 0.0
        word, slow = stage.stage.words, bool(ratio) and is_late(now - stage.since, stage.usual)
        detail = f"{times(ratio)}  {_amount(stage, now)}" if slow else _amount(stage, now)
    if step is not None and not detail and (stage is None or not watches_boot(step)):
        detail = activity(step) or ("" if stage is not None else step.text)
    if overdue is not None and not slow:
        slow, detail = True, f"{overdue}  {detail}"
    colour, duration = "warning" if slow else "busy", units.duration(seconds) if seconds else ""
    return Standing(
        condition, word, role(colour), cell(detail, colour), duration and duration + time, progress, duration
    )


def _times(stage: StageState | None, now: float, work: Work | None) -> tuple[float, str, float | None, Overdue | None]:
    """Return the seconds so far, what follows them in words, the progress, and the phase that is overdue."""
    if work is not None and work.node.phases:
        found = estimate((work.node,), now, others=work.times)
        progress = _passed(stage) if work.boots and stage is not None else found.fraction
        if not (found.guessed and work.boots and stage is not None and stage.whole):
            known = found.left >= 1 and not found.guessed and found.overdue is None
            left = f", {units.age(found.left)} left" if known else ""
            return sum(spent(phase, now) for phase in work.node.phases), left, progress, found.overdue
    if stage is None or not stage.begin:
        return 0.0, "", None, None
    seconds = max(0.0, now - stage.begin)
    usual = f"{' of' if seconds <= stage.whole else ', usual'} {units.duration(stage.whole)}" if stage.whole else ""
    return seconds, usual, _passed(stage), None


def _passed(stage: StageState) -> float | None:
    """Return the share of a boot's stages that come before this one, and of its transfer."""
    for stages in _BOOTS:
        if stage.stage in stages:
            return (stages.index(stage.stage) + min(99.0, stage.percent or 0.0) / 100) / len(stages)
    return None


def _doing(state: NodeState, step: StepRecord) -> str:
    facts = state.facts.workload(step.service) if step.effect is Effect.MOVES_WORK else None
    return f"{_DOING[Phase.DRAIN]} {facts.load}".rstrip() if facts is not None else _DOING.get(step.phase, "")


def _amount(stage: StageState, now: float) -> str:
    """Return transferred bytes, total size and speed."""
    if stage.bytes is None:
        return "" if stage.percent is None else f"{stage.percent:.0f}% transferred"
    of = f" of {units.size(stage.total)}" if stage.total else ""
    rate = f", {units.size(int(stage.bytes / (now - stage.since)))}/s" if now - stage.since >= 1.0 else ""
    return f"{units.size(stage.bytes)}{of}{rate}"


def last_event(state: NodeState) -> str:
    """Return a node's last event for a place that names the node already."""
    return without_node(clean_line(state.last_event, 240), state.name).replace(f": {state.name}: ", ": ", 1)


def _quiet(condition: Condition, state: NodeState, glyph: Glyphs, now: float, *, failed: bool) -> Standing:
    """Return the status of a node without findings or running work. Only unusual values are coloured. `failed`: its
    last operation has failed."""
    kind = state.last_event_kind
    repeats = kind in _REPEATED or (kind == "power" and not state.power.by)
    is_mere_reading = kind == "bootdev" and state.boot_verified is None
    event = "" if repeats or is_mere_reading else last_event(state)
    detail = cell(glyph.text(event), "warning" if failed and kind == "operation" else "muted")
    dated = event or condition is Condition.READY
    since = units.age(now - state.last_event_at) if dated and state.last_event_at and now else ""
    if silenced := silenced_words(state):
        detail = Cell(f"{silenced}  {detail.text}".rstrip(), detail.style)
    if state.lock is not None:
        locked = "" if condition is Condition.LOCKED else "locked "
        detail = cell(clean_line(f"{locked}by {state.lock.by}: {state.lock.reason}", 240), "warning")
    word, style = str(condition), ""
    odd = next((each for each in state.facts.workloads if each.cordoned or each.ready is False), None)
    if odd is not None and not odd.ours and state.power.value is not Power.OFF:
        detail = cell(f"{odd.service}: {odd.state}", "muted")
    if odd is not None and condition is Condition.WARNING and state.health is Health.OK:
        word, style = f"{odd.service} not ready", "role-warning"
    elif condition is Condition.DRAINED:
        word, style = "drained" if state.lifecycle is Lifecycle.DRAINED else "cordoned", "role-mark"
        word += ", off" if state.power.value is Power.OFF else ""
    elif condition in (Condition.FAILED, Condition.WARNING):
        word, style = f"services {state.health}", role(glyphs.HEALTH[state.health][1])
    elif condition is Condition.LOCKED:
        style = "role-mark"
    elif state.lifecycle is Lifecycle.INSTALLED and condition is Condition.ON:
        word, detail = "installed", cell("Its services have not responded yet.", "muted")
    elif state.lifecycle not in _USUAL or state.flags:
        word, style = lifecycle_cell(state, glyph).text, lifecycle_cell(state, glyph).style
    elif condition is Condition.UNKNOWN:
        word, style = "no BMC" if state.bmc.status is BmcStatus.NONE else f"BMC {state.bmc.status}", "role-unknown"
        detail = Cell(clean_line(state.bmc.message, 240))
    elif condition is Condition.ON and state.health is Health.OK:
        word, detail = (
            "on, health unknown",
            cell("Its services are responding, but its system has not been checked over SSH yet.", "muted"),
        )
    elif condition is Condition.READY:
        word = "ready to install"
    elif condition is Condition.OFF:
        style = "role-muted"
    return Standing(condition, word, style, detail, since)
