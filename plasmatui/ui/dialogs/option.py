"""An option of a dialog."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import zip_longest

from plasmatui.report.lines import TextLine, TextPart, text_line
from plasmatui.ui.paragraph import Unit


@dataclass
class Option:
    """Option with several values, each with a letter, or one value that its letter changes."""

    name: str
    values: tuple[str, ...]
    letters: str
    chosen: int = 0
    notes: tuple[str, ...] = ()
    """What each value means, for its list."""
    proposed: int = 0
    """The value on which the cursor of its list begins."""
    changed: bool = False
    first_page: bool = False

    @property
    def stands_out(self) -> bool:
        """Whether the first page of a dialog shows it."""
        return self.first_page or self.changed or self.letters.isupper()

    def press(self, key: str) -> bool:
        """Handle a key. Return False if it is not one of this option."""
        if key not in self.letters or not key:
            return False
        if len(self.letters) == 1:
            self.chosen = (self.chosen + 1) % len(self.values)
        else:
            self.chosen = self.letters.index(key)
        self.changed = True
        return True

    def lines(self) -> list[TextLine]:
        """Return the values as a list to choose from. The key of a line is its letter."""
        width = max(map(len, self.values))
        return [
            text_line(
                (f" {letter}  ", "bold role-busy"),
                (f"{value:<{width}}  ", "bold"),
                (note, ""),
                key=letter,
                hang=width + 6,
            )
            for letter, value, note in zip_longest(self.letters, self.values, self.notes, fillvalue="")
        ]

    def units(self, *, named: bool = True) -> list[Unit]:
        """Return the text of the option: each value with its letter."""
        if len(self.letters) == 1:
            name: TextPart = (f" {self.name}: ", "")
            return [((f" {self.letters}", "bold role-busy"), name, (self.values[self.chosen], "bold"), ("  ", ""))]
        units: list[Unit] = [((f" {self.name}:", ""),)] if self.name and named else []
        for place, value in enumerate(self.values):
            here = place == self.chosen
            shown: TextPart = (f"({value})", "reverse") if here else (f" {value} ", "")
            units.append(((f" {self.letters[place]} ", "bold role-busy"), shown))
        return units
