"""Notify when a node stops, reaches the installer or becomes healthy, and when its services degrade or recover."""

from __future__ import annotations

from collections.abc import Iterable
from time import monotonic

import msgspec

from plasmatui.model.health import service_word
from plasmatui.model.node import NodeState
from plasmatui.model.words import Health, Severity
from plasmatui.report.health import service_label
from plasmatui.ui.context import Context

SHOWN = 3
"""Most news that one toast names."""

APART = 5.0
"""Shortest time in seconds between toasts while many nodes have news. Each toast lays out the whole screen."""

_REACHED = {"installer-up": "ready to install", "healthy": "healthy"}


class _Seen(msgspec.Struct, frozen=True):
    errors: frozenset[str]
    outcome: str
    health: Health
    boots: bool = False
    """Whether a boot is in progress that was ordered, or began after the screen connected to the engine."""


class Notifier:
    """Compares node states with the previous ones. The first comparison reports nothing, nor does the first one
    after a connection loss or a change of the displayed moment."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._seen: dict[str, _Seen] = {}
        self._since = (-1.0, 0.0)
        self._waiting: dict[str, list[str]] = {"error": [], "warning": [], "information": []}
        self._told = self._next = -APART
        self._failing: set[str] = set()
        """The nodes of the waiting errors."""
        self._toasts: dict[str, str] = {}
        """By node, the last toast that had its findings and no other news."""

    def news(self, names: Iterable[str], explained: str = "") -> list[tuple[str, str]]:
        """Return texts of toasts with their severity. `explained`: the node whose findings are already visible."""
        self._compare(names, explained)
        count, now = sum(map(len, self._waiting.values())), monotonic()
        if not count or now < self._next:
            return []
        if count > SHOWN or now < self._told + APART:
            self._next = now + APART
        self._told = now
        told = [(severity, _text(lines)) for severity, lines in self._waiting.items() if lines]
        for lines in self._waiting.values():
            lines.clear()
        help_ = f"\n{self._context.keymap.first('global.problems')}: what to do"
        told = [(severity, text + (help_ if severity == "error" else "")) for severity, text in told]
        if len(self._failing) == 1:
            self._toasts[self._failing.pop()] = self._context.glyphs.to_displayable(dict(told)["error"])
        self._failing.clear()
        return [(text, severity) for severity, text in told]

    def is_only_about(self, toast: str, node: str) -> bool:
        """Return whether a toast has findings of this node, and no other news."""
        whole = self._toasts.get(node, "")
        return bool(whole) and whole.startswith(toast.partition("\n")[0])

    def _compare(self, names: Iterable[str], explained: str) -> None:
        """Add what is new of these nodes to the waiting lines."""
        store = self._context.store
        quiet = (store.link.since, store.at) != self._since
        if quiet:
            self._seen.clear()
            self._failing.clear()
            for lines in self._waiting.values():
                lines.clear()
            self._since = (store.link.since, store.at)
            names = tuple(store.nodes)
        bad, odd, good = self._waiting.values()
        for name in sorted(names):
            state = store.state(name)
            before, now = self._seen.get(name), _seen(state, store.link.since)
            if before is not None and before.boots and before.outcome not in ("", "healthy"):
                now = msgspec.structs.replace(now, boots=True)
            self._seen[name] = now
            if before is None or quiet:
                continue
            if name != explained and now.errors - before.errors:
                self._failing.add(name)
                bad += [f"{name}: {self._why(state, finding)}" for finding in sorted(now.errors - before.errors)]
            up_before = now.outcome == "healthy" and not (before.boots or now.boots)
            if now.outcome != before.outcome and now.outcome in _REACHED and not up_before:
                good.append(f"{name}: {'in rescue' if state.in_rescue else _REACHED[now.outcome]}")
            if now.health is Health.DEGRADED and before.health is not Health.DEGRADED:
                odd.append(f"{name}: {self._odd(name)}")
            elif now.health is Health.OK and before.health in (Health.DEGRADED, Health.FAILED):
                good.append(f"{name}: services healthy again")

    def _odd(self, name: str) -> str:
        """Return the services that are not healthy."""
        store = self._context.store
        services = store.services.get(name)
        power = store.state(name).power.value
        named = [
            f"{each.service} {service_label(service_word(each, power))}"
            for each in (services.services if services is not None else ())
            if each.askable and each.status is not Health.OK
        ]
        return f"services degraded: {', '.join(named)}" if named else "services degraded"

    def _why(self, state: NodeState, finding_id: str) -> str:
        finding = next(finding for finding in state.findings if finding.id == finding_id)
        where = (
            f"boot stopped ({state.stage.stage.words}): " if state.stage and state.stage.outcome == "stopped" else ""
        )
        return f"{where}{finding.cause}"


def _seen(state: NodeState, since: float) -> _Seen:
    """Return the state to compare. `since`: Unix seconds when the screen connected to the engine. Logs also contain
    earlier boots, whose end is not reported."""
    errors = frozenset(finding.id for finding in state.findings if finding.severity is Severity.ERROR)
    stage = state.stage
    boots = bool(state.operation) or (stage is not None and stage.outcome == "running" and stage.since >= since)
    return _Seen(errors, stage.outcome if stage is not None else "", state.health, boots)


def _text(lines: list[str]) -> str:
    """A toast has two lines, so of many only the first is named."""
    return "\n".join(lines if len(lines) <= SHOWN else (lines[0], f"and {len(lines) - 1} more"))
