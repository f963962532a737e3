"""Choose the columns of the node list."""

from __future__ import annotations

from plasmatui.report.lines import TextPart
from plasmatui.ui.dialogs.checklist import ChecklistDialog
from plasmatui.ui.nodes.columns import COLUMNS


class ColumnsDialog(ChecklistDialog):
    """All columns except the name, which is always shown."""

    def __init__(self, chosen: tuple[str, ...]) -> None:
        super().__init__("Columns", chosen)

    def entries(self) -> dict[str, list[TextPart]]:
        return {field.id: [(field.title.lower(), "")] for field in COLUMNS[1:]}
