"""Where the cells of the node grid lie. They are as large as the room allows, from cards to one character."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from enum import Enum
from typing import Final

import msgspec
from rich.cells import cell_len
from textual.geometry import Size

TEN: Final = 10
"""Signs between two gaps, for counting."""
_LABEL: Final = 14
"""Widest name of a group."""
_NARROWEST_CARD, _WIDEST_CARD = 19, 40
_NARROWEST_LARGE_CARD: Final = 23
"""Three of them fit beside a console of 80 columns on a terminal of 160."""
_WIDEST_NAME: Final = 24


class Shape(Enum):
    LARGE_CARD = "large card"
    TALL_CARD = "tall card"
    CARD = "card"
    NAME = "name"
    NUMBER = "number"
    SIGN = "sign"
    DENSE = "dense"

    @property
    def lines(self) -> int:
        return {Shape.LARGE_CARD: 4, Shape.TALL_CARD: 3, Shape.CARD: 2}.get(self, 1)

    @property
    def is_card(self) -> bool:
        return self.lines > 1

    @property
    def is_sign(self) -> bool:
        return self in (Shape.SIGN, Shape.DENSE)


Group = tuple[str, Sequence[str]]
"""A label and its nodes."""


class Label(msgspec.Struct, frozen=True):
    """The name of a group, or the `number` of the first node in a row of signs."""

    x: int
    text: str
    number: bool = False


class CellLayout(msgspec.Struct, frozen=True):
    """Attributes:
    cell: width of a cell without the gap after it. width, height: of everything.
    places: column and first line of each node. rows: by first line, its nodes from the left.
    labels: by line. numbers: the end of each name by which it differs from the others.
    """

    shape: Shape = Shape.CARD
    cell: int = 0
    width: int = 0
    height: int = 0
    places: dict[str, tuple[int, int]] = {}
    rows: dict[int, list[str]] = {}
    labels: dict[int, list[Label]] = {}
    numbers: dict[str, str] = {}

    @property
    def room(self) -> Size:
        """What a card has for text below its title."""
        return Size(self.cell - 2, self.shape.lines - 1)

    def at(self, x: int, y: int) -> str:
        """Return the node at a place, "" if there is none."""
        slack = 1 if self.shape is Shape.SIGN else 0
        for top in range(y, y - self.shape.lines, -1):
            for name in self.rows.get(top, ()):
                if 0 <= x - self.places[name][0] < self.cell + slack:
                    return name
        return ""

    def labels_at(self, y: int, *, top: bool) -> list[Label]:
        """Return the labels of a line. The `top` line in sight names its groups also if they begin above it."""
        above = (label for line in sorted(self.labels) if top and line <= y for label in self.labels[line])
        found = {label.x: label for label in above if not label.number and y in self.rows}
        return list((found | {label.x: label for label in self.labels.get(y, ())}).values())

    def below(self, name: str, rows: int) -> str:
        """Return the nearest node so many rows further down, or up."""
        if name not in self.places:
            return name
        x, y = self.places[name]
        tops = sorted(self.rows)
        top = tops[max(0, min(tops.index(y) + rows, len(tops) - 1))]
        return min(self.rows[top], key=lambda each: abs(self.places[each][0] - x))


class _Trial(msgspec.Struct, frozen=True):
    """`per_row` cells in a row of a group, `blocks` groups side by side, `gap` blank lines between groups."""

    shape: Shape
    cell: int
    per_row: int
    blocks: int
    gap: int
    lead: int

    def offset(self, column: int) -> int:
        step = self.cell + (self.shape is not Shape.DENSE)
        return self.lead + column * step + (column // TEN if self.shape.is_sign else 0)

    @property
    def block(self) -> int:
        """Return the width of a group."""
        return self.offset(self.per_row - 1) + self.cell + 1

    def lines(self, nodes: int) -> int:
        """Return the lines of a group, with those that follow it."""
        return -(-nodes // self.per_row) * (self.shape.lines + self.shape.is_card) + self.gap

    def stacks(self, groups: Sequence[Group]) -> list[Sequence[Group]]:
        each = -(-len(groups) // self.blocks)
        return [groups[first : first + each] for first in range(0, len(groups), each)]

    def height(self, groups: Sequence[Group]) -> int:
        tallest = max(sum(self.lines(len(names)) for _, names in stack) for stack in self.stacks(groups))
        return tallest - self.gap - self.shape.is_card


def numbers_of(names: Sequence[str]) -> dict[str, str]:
    """Return the names without the beginning that all share: `node007` is `007`. A number is kept whole."""
    first, last = min(names, default=""), max(names, default="")
    shared = next(
        (index for index, pair in enumerate(zip(first, last, strict=False)) if pair[0] != pair[1]), len(first)
    )
    start = len(first[: min(shared, len(first) - 1)].rstrip("0123456789"))
    return {name: name[start:] for name in names}


def arrange(groups: Sequence[Group], width: int, height: int, *, tall: bool = True) -> CellLayout:
    """Return the layout with the largest cells that fits, else the lowest. `tall`: cards may exceed two lines."""
    groups = [group for group in groups if group[1]]
    if not groups:
        return CellLayout()
    numbers = numbers_of([name for _, names in groups for name in names])
    label = min(_LABEL, max(cell_len(text) for text, _ in groups))
    trials = list(_trials(groups, numbers, label + 2 if label else 1, width))
    allowed = (trial for trial in trials if tall or trial.shape.lines <= Shape.CARD.lines)
    fitting = (trial for trial in allowed if trial.height(groups) <= height)
    return _placed(next(fitting, None) or min(trials, key=lambda each: each.height(groups)), groups, numbers)


def _trials(groups: Sequence[Group], numbers: dict[str, str], lead: int, width: int) -> Iterator[_Trial]:
    """Yield layouts that fit the width, the best first."""
    largest = max(len(names) for _, names in groups)
    name = min(_WIDEST_NAME, max(map(cell_len, numbers)))
    number = min(_WIDEST_NAME, max(map(cell_len, numbers.values())))
    for shape, cell in (
        (Shape.LARGE_CARD, max(_NARROWEST_LARGE_CARD, name + 6)),
        (Shape.TALL_CARD, max(_NARROWEST_CARD, name + 6)),
        (Shape.CARD, max(_NARROWEST_CARD, name + 6)),
        (Shape.NAME, name + 3),
        (Shape.NUMBER, number + 3),
        (Shape.SIGN, 1),
        (Shape.DENSE, 1),
    ):
        begin = lead + (number + 1 if shape.is_sign else 0)
        single = _Trial(shape, cell, 1, 1, 0, begin)
        most = max(1, sum(single.offset(column) + cell < width for column in range(min(largest, width))))
        per_row = -(-largest // -(-largest // most))  # rows of equal length
        if shape.is_sign and TEN <= most < largest:
            per_row = min(most - most % TEN, per_row + -per_row % TEN)
        block = _Trial(shape, cell, per_row, 1, 0, begin).block
        for blocks in range(1, max(1, min(len(groups), width // block)) + 1):
            wide = max(cell, min(_WIDEST_CARD, (width // blocks - begin) // per_row - 1)) if shape.is_card else cell
            for gap in (0,) if shape.is_card else (1, 0):
                yield _Trial(shape, wide, per_row, blocks, gap, begin)


def _placed(trial: _Trial, groups: Sequence[Group], numbers: dict[str, str]) -> CellLayout:
    stacks = trial.stacks(groups)
    layout = CellLayout(trial.shape, trial.cell, trial.block * len(stacks), trial.height(groups), numbers=numbers)
    room = min(_WIDEST_NAME, max(map(cell_len, numbers.values())))
    for index, stack in enumerate(stacks):
        left, top = index * trial.block, 0
        for label, names in stack:
            layout.labels.setdefault(top, []).append(Label(left + 1, label[:_LABEL]))
            for position, name in enumerate(names):
                row, column = divmod(position, trial.per_row)
                y = top + row * (trial.shape.lines + trial.shape.is_card)
                layout.places[name] = (left + trial.offset(column), y)
                layout.rows.setdefault(y, []).append(name)
                if trial.shape.is_sign and not column:
                    layout.labels.setdefault(y, []).append(
                        Label(left + trial.lead - room - 1, numbers[name][-room:], True)
                    )
            top += trial.lines(len(names))
    return layout
