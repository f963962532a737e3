"""Select a system generation from a list read from the nodes."""

from __future__ import annotations

from collections.abc import Sequence

from textual.widget import Widget

from plasmatui.client import EngineError, EngineUnreachableError
from plasmatui.model import wire
from plasmatui.model.system import Generation, Mark
from plasmatui.report.lines import TextLine, TextPart, text_line
from plasmatui.ui.dialogs.lists import KeyDialog
from plasmatui.ui.lines import Line

BEFORE = "0"
"""Key of the entry for the generation before the current one on each node."""
ROOMY = 110
"""Screen width in columns from which on all columns fit."""

_MARKS = {
    Mark.REJECTED: ("error", "bold role-error"),
    Mark.UNTRIED: ("warning", "role-warning"),
    Mark.GOOD: ("ok", "role-ok"),
}
_TITLES = ("NUMBER", "DATE", "VERSION", "STATE", "KERNEL", "REVISION")


class GenerationsDialog(KeyDialog):
    """Returns the number of the selected generation as text. "0" is the one before the current."""

    FITS = True

    def __init__(self, targets: tuple[str, ...]) -> None:
        names = targets[0] if len(targets) == 1 else f"{len(targets)} nodes"
        super().__init__(f"Roll back {names}: to which generation?   enter: choose, esc: cancel")
        self.targets = targets
        self.found: dict[str, tuple[Generation, ...]] = {}
        self.problems: dict[str, str] = {}
        self._said = Line(id="said")

    def contents(self) -> Sequence[Widget]:
        return (self._said, self.pane)

    def on_mount(self) -> None:
        self.set_focus(self.pane)
        self.run_worker(self._ask(), name="generations")  # ends with the dialog
        self._show()

    async def _ask(self) -> None:
        try:
            async for answer in self.context.link.stream(wire.Query("generations", self.targets)):
                if answer.problem is not None:
                    self.problems[answer.node] = answer.problem.message
                else:
                    self.found[answer.node] = answer.generations or ()
                self._show()
        except EngineError as error:
            self.problems |= {name: error.problem.message for name in self.targets if name not in self.found}
        except EngineUnreachableError as error:
            self.problems |= {name: str(error) for name in self.targets if name not in self.found}
        self._show()

    def _show(self) -> None:
        heard = len(self.found) + len(self.problems)
        if heard < len(self.targets):
            self._said.say([(f"Asking over SSH: {heard} of {len(self.targets)} nodes answered", "role-busy")])
        else:
            self._said.say([("Nothing changes yet. The plan comes next.", "role-muted")])
        self.show_lines()
        if not self.pane.cursor:
            self.pane.choose(BEFORE)

    def lines(self) -> list[TextLine]:
        each = " of each node" if len(self.targets) > 1 else ""
        lines = [
            text_line((f" the previous generation{each}", "bold"), key=BEFORE),
        ]
        numbers = sorted({each.number for found in self.found.values() for each in found}, reverse=True)
        rows = {number: self._row(number) for number in numbers}
        widths = [max(map(len, column)) for column in zip(_TITLES, *rows.values(), strict=True)]
        used = [place for place in range(len(_TITLES)) if any(row[place] for row in rows.values())]
        if self.app.size.width < ROOMY and _TITLES.index("REVISION") in used:  # that tells the systems apart, too
            used = [place for place in used if _TITLES[place] != "VERSION"]

        def joined(row: Sequence[str]) -> str:
            return "".join(f"{row[place]:<{widths[place]}}  " for place in used)

        hang = widths[0] + 5
        lines.append(text_line((f"   {joined(_TITLES)}", "role-muted"), hang=hang))
        for number, row in rows.items():
            text = joined(row)
            number_part, notes = (f"   {text[: widths[0]]}", "bold"), (self._mark(number), self._differ(number))
            lines.append(text_line(number_part, (text[widths[0] :], ""), *notes, key=str(number), hang=hang))
        glyph = self.context.glyphs
        lines += [text_line((f" {glyph['error']} {text}", "role-error")) for text in self.problems.values()]
        return lines

    def _row(self, number: int) -> tuple[str, ...]:
        """Return the cells of a generation below `_TITLES`."""
        holders = self._holders(number)
        first = holders[0]
        counts = {
            "current": sum(each.current for each in holders),
            "booted": sum(each.booted for each in holders),
            "active": sum(each.active for each in holders),
        }
        if len(set(counts.values())) == 1:
            counts = {"in use": counts["current"]}
        marks = [
            mark + (f" on {count}" if count < len(self.targets) else "") for mark, count in counts.items() if count
        ]
        return str(number), first.date[:16], first.version, " ".join(marks), first.kernel, first.revision[:12]

    def _holders(self, number: int) -> list[Generation]:
        return [each for found in self.found.values() for each in found if each.number == number]

    def _mark(self, number: int) -> TextPart:
        """Say how the generation did on its nodes, the worst first."""
        marks = [each.mark for each in self._holders(number)]
        mark = next((each for each in _MARKS if each in marks), None)
        if mark is None:
            return ("", "")
        sign, style = _MARKS[mark]
        some = f" on {marks.count(mark)}" if marks.count(mark) < len(self.found) else ""
        return (f"{self.context.glyphs[sign]} {mark}{some}  ", style)

    def _differ(self, number: int) -> TextPart:
        """Say if not all nodes have the same system under this number."""
        holders = self._holders(number)
        if len(holders) < len(self.found):
            return (f"only on {len(holders)} of {len(self.found)} nodes", "role-warning")
        if len({(each.version, each.revision) for each in holders}) > 1:
            return ("versions differ between nodes", "role-warning")
        return ("", "")
