"""The view of one node."""

from __future__ import annotations

from pathlib import Path

from textual.app import ComposeResult

from plasmatui.report import glyphs
from plasmatui.report.lines import TextPart
from plasmatui.ui.nodes.detail_pane import NodeDetail
from plasmatui.ui.screens.base import View
from plasmatui.ui.state.store import Dirt
from plasmatui.ui.widgets.boxes import Frames


class NodeView(View):
    """The detail pane, as large as the view."""

    SCOPE = "node"
    SHOWS_CURSOR = True
    can_focus = True

    def compose(self) -> ComposeResult:
        self.detail = NodeDetail()
        self.detail.add_class("full")
        self.frames = Frames(self.detail)
        yield self.frames

    @property
    def node_name(self) -> str:
        return self.context.current

    def on_resize(self) -> None:
        self.frames.place({self.detail: self.size.region})

    def focus_view(self) -> None:
        self.focus()

    def show(self, name: str, tab: str = "") -> None:
        """Show this node."""
        self.select(name)
        self.detail.show(name, tab)

    def shown(self) -> None:
        super().shown()
        self.detail.show(self.node_name)

    def hidden(self) -> None:
        super().hidden()
        self.detail.show("")

    def update_view(self, dirt: Dirt) -> None:
        self.detail.refresh_detail(dirt)

    def crumbs(self) -> list[TextPart]:
        state = self.context.store.state(self.node_name)
        power, role = glyphs.POWER_SIGNS[state.power.value]
        parts: list[TextPart] = [
            (" nodes ", "role-muted"),
            (f"{self.context.glyphs['sep']} {self.node_name} ", "bold"),
            (f" {self.context.glyphs[power]} {state.power.value}", f"role-{role}"),
        ]
        for finding in state.findings:
            glyph, role = glyphs.SEVERITY_SIGNS[finding.severity]
            parts.append((f"  {self.context.glyphs[glyph]} {finding.id}", f"role-{role}"))
        return parts

    def place(self) -> str:
        return f"node {self.node_name}"

    def explained(self) -> str:
        return self.node_name if self.detail.tab == "status" else ""

    def action_move(self, steps: int) -> None:
        self.detail.pane.move(steps)

    def action_page(self, pages: float) -> None:
        self.detail.pane.page(pages)

    def action_tab(self, step: int) -> None:
        self.detail.next_tab(step)

    def action_evidence(self) -> None:
        self.detail.toggle_evidence()

    def file_shown(self) -> tuple[Path, int] | None:
        from plasmatui.ui.commands.pager_and_editor import inventory_place

        return inventory_place(self.context, self.node_name)

    def ask_again(self) -> bool:
        return self.detail.ask_again()
