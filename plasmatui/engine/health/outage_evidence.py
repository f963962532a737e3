"""Decide which part of a BMC's report belongs to a machine's present power outage. Pure functions.

A flag counts if it was not set while the machine ran. A record counts if no start follows it, and if it was written
since the machine last ran. Its age is taken from the BMC's own clock, so that a wrong clock does no harm.

Lost mains leads to `power on`. So a doubt counts against that reason, and for all others.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from plasmatui.model.power_report import ChassisFlag, PowerEvent, PowerRecord, PowerReport
from plasmatui.model.why_off import OffReason, WhyOff

NOTICED_WITHIN: Final = 180.0
"""Seconds for which a machine without power may still count as on: a rare poll, and the timeout of Redfish."""

LOGGED_WITHIN: Final = 180.0
"""Seconds from a BMC's first answer in which it may still record the loss of mains that has restarted it."""

ROUNDING: Final = 2.0
"""Seconds by which the age of a record may be wrong. Stamps and clocks have whole seconds."""

HABIT_AFTER: Final = 3600.0
"""Seconds for which a machine must have run with a new flag before that says nothing any more."""

HOT_WITHIN: Final = 900.0
"""Seconds for which a critical temperature counts. The sensors of 1000 nodes are read every ten minutes."""

BRIEF: Final = 600.0
DAY: Final = 86400.0
"""The longest gaps in which we trust that a machine has not run again, unless its log shows that: the first if it
starts by itself when the mains returns, and the second if it stays off. Both are our choice."""

_OF_FLAGS: Final = {
    ChassisFlag.OVERLOAD: OffReason.POWER_FAULT,
    ChassisFlag.POWER_FAULT: OffReason.POWER_FAULT,
    ChassisFlag.CONTROL_FAULT: OffReason.POWER_FAULT,
    ChassisFlag.LAST_OVERLOAD: OffReason.POWER_FAULT,
    ChassisFlag.LAST_POWER_FAULT: OffReason.POWER_FAULT,
    ChassisFlag.COOLING_FAULT: OffReason.HEAT,
}
_OF_LID: Final = frozenset((ChassisFlag.INTRUSION, ChassisFlag.INTERLOCK, ChassisFlag.LAST_INTERLOCK))
_OF_EVENTS: Final = {
    PowerEvent.OVERHEATED: OffReason.HEAT,
    PowerEvent.POWER_FAULT: OffReason.POWER_FAULT,
    PowerEvent.POWER_UNIT_FAILED: OffReason.POWER_FAULT,
    PowerEvent.COMMAND: OffReason.COMMAND,
    PowerEvent.BUTTON: OffReason.BUTTON,
    PowerEvent.SHUTDOWN: OffReason.SHUTDOWN,
    PowerEvent.WATCHDOG: OffReason.WATCHDOG,
}
_SHOWN_BY_EVENTS: Final = {
    **_OF_EVENTS,
    PowerEvent.MAINS_LOST: OffReason.MAINS,
    PowerEvent.LID_OPENED: OffReason.OPEN_LID,
}
_SHOWN_BY_FLAGS: Final = {
    **_OF_FLAGS,
    **dict.fromkeys(_OF_LID, OffReason.OPEN_LID),
    ChassisFlag.LAST_AC_FAILED: OffReason.MAINS,
}


class Outage(msgspec.Struct, frozen=True, omit_defaults=True):
    """One time that a machine is off. Times are Unix seconds.

    Attributes:
        seen_at: when it was first seen off. ran_until: when it was last seen on; None if it never was.
        cause_until: mains that is lost later has found the machine off, and is not the reason.
        longest_gap: seconds for which its power was not known, since it ran.
        reasons: those that hold until it runs again, even if the log is cleared.
        has_mains_flag: the flag for lost mains was new, and was seen in time.
        had_lid_flag: a flag has shown the open lid, so it also shows when that is closed.
    """

    seen_at: float
    ran_until: float | None
    cause_until: float
    longest_gap: float
    reasons: frozenset[OffReason] = frozenset()
    has_mains_flag: bool = False
    had_lid_flag: bool = False


class PowerPast(msgspec.Struct, frozen=True, omit_defaults=True):
    """What was seen of a machine's power. Times are Unix seconds.

    Attributes:
        running_since: when it was first seen on, after it was off or its power was not known.
        unseen_since: since when its power is not known; None while it is.
        flags: as the BMC last reported them while it ran: since when each is set, and None if it is clear.
        hot_at: when its last reading of sensors had a critical temperature; None if it had none.
    """

    running_since: float | None = None
    unseen_since: float | None = None
    flags: dict[ChassisFlag, float | None] = {}
    hot_at: float | None = None
    outage: Outage | None = None


def seen_on(past: PowerPast, now: float) -> PowerPast:
    if past.outage is not None:
        return PowerPast(now, flags=past.flags)
    if past.running_since is None or past.unseen_since is not None:
        return replace(past, running_since=now, unseen_since=None)
    return past


def seen_off(past: PowerPast, now: float, *, is_by_us: bool = False) -> PowerPast:
    last_seen = now if past.unseen_since is None else min(now, past.unseen_since)
    if past.outage is not None:
        outage = replace(past.outage, longest_gap=max(past.outage.longest_gap, now - last_seen))
    elif past.running_since is None:
        outage = Outage(now, None, now + LOGGED_WITHIN, DAY)
    else:
        outage = Outage(now, last_seen, now + LOGGED_WITHIN, now - last_seen)
        if past.hot_at is not None and last_seen - past.hot_at <= HOT_WITHIN:
            outage = replace(outage, reasons=frozenset({OffReason.HEAT}))
    if is_by_us:
        outage = replace(outage, reasons=outage.reasons | {OffReason.COMMAND})
    return replace(past, unseen_since=None, outage=outage)


def unseen(past: PowerPast, since: float) -> PowerPast:
    """Return the history once the power is no longer known. A BMC that becomes unreachable while its machine is off may
    be losing its mains only now."""
    if past.unseen_since is not None or (past.running_since is None and past.outage is None):
        return past
    outage = past.outage and replace(past.outage, cause_until=past.outage.seen_at)
    return replace(past, unseen_since=since, outage=outage)


def with_running_flags(past: PowerPast, flags: Mapping[ChassisFlag, bool], now: float) -> PowerPast:
    """Return the history with the flags that a BMC reports while its machine runs. A flag that is set at the first
    reading, or with which the machine has started, counts as always set."""
    known = dict(past.flags)
    for flag, is_set in flags.items():
        if not is_set:
            known[flag] = None
        elif flag not in known or past.outage is not None:
            known[flag] = 0.0
        elif known[flag] is None:
            known[flag] = now
    return replace(past, flags=known)


def explain(past: PowerPast, report: PowerReport, now: float) -> tuple[PowerPast, WhyOff]:
    """Return why a machine is off, and its history with what must be kept of this report."""
    past = _after_unseen_start(past, report, now)
    outage = past.outage
    assert outage is not None
    records = _since_last_start(report.records)
    begin = _begin(past, outage)
    losses = [each for each in records if _is_loss_between(begin, outage.cause_until, each, report, now)]
    records = _without_side_effects([each for each in records if _may_be_since(begin, each, report, now)], losses)
    if report.flags.get(ChassisFlag.INTRUSION) and _is_habit(ChassisFlag.INTRUSION, past, outage):
        records = [each for each in records if not _is_repeated_intrusion(each, outage, report, now)]
    events = [each.event for each in records]
    new_flags = {flag for flag, is_set in report.flags.items() if is_set and not _is_habit(flag, past, outage)}

    lasting = {_OF_EVENTS[event] for event in events if event in _OF_EVENTS}
    lasting |= {_OF_FLAGS[flag] for flag in new_flags if flag in _OF_FLAGS}
    shows_lost_mains = report.flags.get(ChassisFlag.LAST_AC_FAILED, False)
    was_clear = past.flags.get(ChassisFlag.LAST_AC_FAILED, 0.0) is None
    shows_open_lid = not _OF_LID.isdisjoint(new_flags)
    outage = replace(
        outage,
        reasons=outage.reasons | lasting,
        has_mains_flag=shows_lost_mains and (outage.has_mains_flag or (was_clear and now <= outage.cause_until)),
        had_lid_flag=outage.had_lid_flag or shows_open_lid,
    )

    reasons = set(outage.reasons)
    if shows_open_lid or (_was_left_open(events) and not outage.had_lid_flag):
        reasons.add(OffReason.OPEN_LID)
    if _has_lost_mains(outage, report, has_record=bool(losses)):
        reasons.add(OffReason.MAINS)
    return replace(past, outage=outage), _with_evidence(reasons, records, new_flags)


def _is_loss_between(begin: float, end: float, record: PowerRecord, report: PowerReport, now: float) -> bool:
    at = moment(record, report, now)
    return record.event is PowerEvent.MAINS_LOST and at is not None and begin <= at <= end + ROUNDING


def _is_repeated_intrusion(record: PowerRecord, outage: Outage, report: PowerReport, now: float) -> bool:
    """Whether a record only repeats an old intrusion. A BMC logs a latched intrusion again when it starts. A record
    from before it lost power is a real one."""
    if record.event is not PowerEvent.LID_OPENED or outage.ran_until is None or not outage.longest_gap:
        return False
    return _may_be_since(outage.ran_until + ROUNDING, record, report, now)


def _without_side_effects(records: list[PowerRecord], losses: Sequence[PowerRecord]) -> list[PowerRecord]:
    """Drop the failures of the power unit that precede a loss of mains. Intel boards log a failure of the power unit as
    the voltage drops, and "AC lost" when it is back."""
    last_loss = max((index for index, each in enumerate(records) if each in losses), default=0)
    before = [each for each in records[:last_loss] if each.event is not PowerEvent.POWER_UNIT_FAILED]
    return before + records[last_loss:]


def _with_evidence(reasons: set[OffReason], records: Sequence[PowerRecord], flags: set[ChassisFlag]) -> WhyOff:
    """Give each reason its newest record, or else its flags."""
    newest = {_SHOWN_BY_EVENTS.get(each.event): each for each in records if each.text}
    unrecorded = reasons - newest.keys()
    return WhyOff(
        tuple(each for each in OffReason if each in reasons),
        tuple(record for reason, record in newest.items() if reason in reasons),
        tuple(flag for flag in sorted(flags) if _SHOWN_BY_FLAGS[flag] in unrecorded),
    )


def _after_unseen_start(past: PowerPast, report: PowerReport, now: float) -> PowerPast:
    """Return the history after a start that only the log shows. What was seen before that run says nothing about this
    outage."""
    outage = past.outage
    starts = [each for each in report.records if each.event is PowerEvent.STARTED]
    started = moment(starts[-1], report, now) if starts else None
    if outage is None or outage.ran_until is None or started is None or started <= outage.ran_until + ROUNDING:
        return past
    flags = dict(past.flags)
    flags.pop(ChassisFlag.LAST_AC_FAILED, None)
    if started <= outage.seen_at:
        return PowerPast(started, flags=flags, outage=replace(outage, ran_until=started, has_mains_flag=False))
    return PowerPast(started, flags=flags, outage=Outage(now, started, now, now - started))


def _since_last_start(records: Sequence[PowerRecord]) -> Sequence[PowerRecord]:
    starts = (index for index, each in enumerate(records) if each.event is PowerEvent.STARTED)
    return records[max(starts, default=-1) + 1 :]


def _begin(past: PowerPast, outage: Outage) -> float:
    """Return the earliest moment at which the machine may have gone off."""
    if outage.ran_until is None or past.running_since is None:
        return outage.seen_at - DAY
    return max(past.running_since - ROUNDING, outage.ran_until - NOTICED_WITHIN)


def moment(record: PowerRecord, report: PowerReport, now: float) -> float | None:
    """Return when a record was written, on our clock. None if the BMC's clock is unknown, or was set back since."""
    if record.stamp is None or report.clock is None or record.stamp > report.clock + ROUNDING:
        return None
    return now - (report.clock - record.stamp)


def _may_be_since(begin: float, record: PowerRecord, report: PowerReport, now: float) -> bool:
    """Whether a record may have been written since `begin`. A BMC may lose its clock along with its mains. What it
    wrote before then may have the right time."""
    at = moment(record, report, now)
    if at is None:
        at = record.stamp
    return at is not None and begin <= at <= now + ROUNDING


def _is_habit(flag: ChassisFlag, past: PowerPast, outage: Outage) -> bool:
    since = past.flags.get(flag)
    return since is not None and outage.ran_until is not None and outage.ran_until - since >= HABIT_AFTER


def _was_left_open(events: Sequence[PowerEvent]) -> bool:
    of_lid = [event for event in events if event in (PowerEvent.LID_OPENED, PowerEvent.LID_CLOSED)]
    return of_lid[-1:] == [PowerEvent.LID_OPENED]


def _has_lost_mains(outage: Outage, report: PowerReport, *, has_record: bool) -> bool:
    """Whether lost mains is a reason for this outage. In a long gap, the machine may have started after the loss, and
    have gone off again for another reason."""
    logs_starts = any(each.event is PowerEvent.STARTED for each in report.records)
    if has_record and logs_starts:
        return True
    is_gap_short = outage.longest_gap <= (DAY if report.stays_off else BRIEF)
    return is_gap_short and (has_record or outage.has_mains_flag)
