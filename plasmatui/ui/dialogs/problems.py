"""List all findings, the most severe first, with links to node, log lines and remedy. The selected one is explained
below the list."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import msgspec
from textual.widget import Widget

from plasmatui import units
from plasmatui.inventory.ranges import fold
from plasmatui.model.node import Finding
from plasmatui.report import glyphs
from plasmatui.report.finding import finding_lines, of_node
from plasmatui.report.health import group_lines
from plasmatui.report.lines import TextLine, text_line
from plasmatui.ui.dialogs.lists import ListDialog
from plasmatui.ui.lines import LinesPane
from plasmatui.ui.terminal import clipboard
from plasmatui.ui.widgets.drawing import fit

NAMES = 18
"""Most cells for the names of nodes."""


@dataclass(frozen=True)
class Jump:
    """Where to go: the node, or its log lines at the time (Unix seconds) of the finding."""

    node: str
    since: float
    logs: bool = False


@dataclass(frozen=True)
class Problem:
    """The same finding on one or more nodes, with the evidence of all of them."""

    names: list[str]
    finding: Finding
    evidence: dict[str, None]


MANY = 10
"""Problems that fit into a dialog of their own height."""


class ProblemsDialog(ListDialog[Jump]):
    """See the module."""

    def __init__(self) -> None:
        super().__init__("Problems   enter: node  l: log lines  y: copy remedy  esc: close")
        self.about = LinesPane(id="about", wrap=True)
        self.about.can_focus = False

    def contents(self) -> Sequence[Widget]:
        return (self.pane, self.about)

    def on_mount(self) -> None:
        self.set_class(len(self._problems()) > MANY, "tall")
        self.pane.set_lines(self.lines())
        self.pane.ends(-1)
        self._explain()

    def _update(self) -> None:
        super()._update()
        self.set_class(len(self._problems()) > MANY, "tall")
        self._explain()

    def _problems(self) -> dict[str, Problem]:
        """Return the findings by line key. Equal ones on several nodes are one problem."""
        found = [(state.name, finding) for state in self.context.store.states.values() for finding in state.findings]
        found.sort(key=lambda pair: (-glyphs.rank(pair[1].severity), pair[0], pair[1].id))
        same: dict[tuple[str, str], Problem] = {}
        for name, finding in found:
            problem = same.setdefault((finding.id, finding.cause.replace(name, "NODE")), Problem([], finding, {}))
            problem.names.append(name)
            problem.evidence.update(dict.fromkeys(finding.evidence))
        return {f"{each.names[0]} {each.finding.id}": each for each in same.values()}

    def chosen(self) -> Jump | None:
        found = self._problems().get(self.pane.cursor)
        return Jump(found.names[0], found.finding.since) if found is not None else None

    async def pressed(self, key: str) -> bool:
        found = self._problems().get(self.pane.cursor)
        if key == "l" and found is not None:
            self.dismiss(Jump(found.names[0], found.finding.since, logs=True))
        elif key == "y" and found is not None:
            self.say(clipboard.copy(self.app, of_node(found.finding, fold(found.names)).remedy))
        else:
            handled = await super().pressed(key)
            self._explain()
            return handled
        return True

    def on_lines_pane_chosen(self, event: LinesPane.Chosen) -> None:
        event.stop()
        self._explain()

    def lines(self) -> list[TextLine]:
        store, glyph = self.context.store, self.context.glyphs
        lines: list[TextLine] = []
        if not store.link.online:
            reason = (f"{glyph['error']} engine not connected: ", "role-error")
            lines.append(text_line(reason, (store.link.reason, "")))
        lines += [self._line(key, problem) for key, problem in self._problems().items()]
        for group in store.groups:  # a node's finding is left out while an operation has the missing voter
            if (group.at_risk or group.lost) and not any(
                key.partition(" ")[2].startswith("quorum") for key in self._problems()
            ):
                lines += group_lines(glyph, (group,), {}, members=False)[:2]
        for notice in store.notices:
            lines.append(text_line((f"{glyph['warning']} notice   ", "role-warning"), (notice, "")))
        return lines or [text_line((f"{glyph['ok']} No problems", "role-ok"))]

    def _line(self, key: str, problem: Problem) -> TextLine:
        finding, now = problem.finding, self.context.clock()
        sign, role = glyphs.SEVERITY[finding.severity]
        parts = [
            (f"{self.context.glyphs[sign]} ", f"role-{role}"),
            (f"{fit(fold(problem.names), NAMES)} ", "bold"),
            (f"{units.age(now - finding.since):>4}  ", "role-muted"),
            (f"{finding.id}: ", f"role-{role}"),
            (finding.cause, ""),
        ]
        return text_line(*parts, key=key, cut=True)

    def _explain(self) -> None:
        """Show the selected problem in full."""
        problem = self._problems().get(self.pane.cursor)
        self.about.display = problem is not None
        if problem is None:
            return
        finding = msgspec.structs.replace(problem.finding, evidence=tuple(problem.evidence))
        lines = finding_lines(self.context.glyphs, of_node(finding, fold(problem.names)))
        if len(problem.names) > 1:
            lines.append(text_line((f"   {len(problem.names)} nodes: {fold(problem.names)}", "role-muted")))
        self.about.set_lines(lines)
