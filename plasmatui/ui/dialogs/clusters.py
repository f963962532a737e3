"""List the clusters of this host and of other hosts, with their problems. Enter switches to one."""

from __future__ import annotations

import asyncio

from plasmatui.client.engines import ClusterLine, all_clusters
from plasmatui.report.lines import TextLine, text_line
from plasmatui.ui.dialogs.lists import KeyDialog
from plasmatui.ui.screens.toasts_and_workers import spawn

PACE = 5.0
"""Seconds between two queries of all engines."""


class ClustersDialog(KeyDialog):
    """Returns the inventory of the selected cluster."""

    FITS = True

    def __init__(self) -> None:
        super().__init__("Clusters   enter: switch to it  esc: close")
        self._found: tuple[ClusterLine, ...] | None = None

    def on_mount(self) -> None:
        super().on_mount()
        spawn(self, self._ask(), "clusters")

    async def _ask(self) -> None:
        while True:
            self._found = await all_clusters()
            self.show_lines()
            await asyncio.sleep(PACE)

    def lines(self) -> list[TextLine]:
        if self._found is None:
            return [text_line(("asking the engines ...", "role-muted"))]
        here = self.context.options.place
        lines, width = [], max((len(f"{each.name} {each.environment}") for each in self._found), default=0)
        for each in self._found:
            wrong = each.lost or "; ".join(each.wrong)
            name = f"{each.name} {each.environment}".strip()
            lines.append(
                text_line(
                    (f" {name:<{width}} ", "bold"),
                    (f"{each.nodes:>5} nodes  ", "role-muted"),
                    (f"{each.running} running  " if each.running else "", "role-busy"),
                    (wrong or "ok", "role-error" if wrong else "role-ok"),
                    ("  this screen" if each.inventory == here else "", "role-muted"),
                    key=each.inventory,
                )
            )
        return lines or [text_line(("no engine is running", "role-muted"))]
