"""Where the cells of the node grid lie. They are as large as the room allows, from cards to one character."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Iterator, Sequence
from enum import Enum
from typing import Final

import msgspec
from msgspec.structs import replace
from rich.cells import cell_len
from textual.geometry import Offset, Size

TEN: Final = 10
"""Signs between two gaps, for counting."""
_LABEL: Final = 14
"""Widest name of a group."""
_NARROWEST_CARD, _WIDEST_CARD = 19, 40
_NARROWEST_LARGE_CARD: Final = 23
"""Three of them fit beside a console of 80 columns on a terminal of 160."""
_WIDEST_NAME: Final = 24
_AROUND_NAME: Final = 3
"""Cells of a one-line cell for the sign, a blank and the mark."""
_NARROWEST_LINE_TEXT, _ROOMY_LINE_TEXT, _WIDEST_LINE_TEXT = 9, 18, 38
"""Cells beside the name of a line. They hold two percentages, then their labels too, and at last all readings."""


class Shape(Enum):
    """The shapes of a cell, the richest first."""

    LARGE_CARD = "large card"
    TALL_CARD = "tall card"
    CARD = "card"
    TIGHT_CARD = "tight card"
    """A card without a blank line below it."""
    LINE = "line"
    """The name, and beside it the readings or the state."""
    NAME = "name"
    NUMBER = "number"
    SIGN = "sign"
    DENSE = "dense"

    @property
    def lines(self) -> int:
        return _LINES_BY_SHAPE.get(self, 1)

    @property
    def blank_lines(self) -> int:
        """The lines between two rows of cells."""
        return 1 if self.is_card and self is not Shape.TIGHT_CARD else 0

    @property
    def is_card(self) -> bool:
        return self.lines > 1

    @property
    def has_words(self) -> bool:
        """Whether a cell has room for a node's readings or state."""
        return self.is_card or self is Shape.LINE

    @property
    def is_sign(self) -> bool:
        return self in (Shape.SIGN, Shape.DENSE)


_LINES_BY_SHAPE: Final = {Shape.LARGE_CARD: 4, Shape.TALL_CARD: 3, Shape.CARD: 2, Shape.TIGHT_CARD: 2}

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
    name_width: the cells that a line has for a name.
    """

    shape: Shape = Shape.CARD
    cell: int = 0
    width: int = 0
    height: int = 0
    places: dict[str, tuple[int, int]] = {}
    rows: dict[int, list[str]] = {}
    labels: dict[int, list[Label]] = {}
    numbers: dict[str, str] = {}
    name_width: int = 0

    @property
    def room(self) -> Size:
        """What a card has for text below its title, or a line beside its name."""
        if self.shape is Shape.LINE:
            return Size(self.cell - self.name_width - _AROUND_NAME, 1)
        return Size(self.cell - 2, self.shape.lines - 1)

    @property
    def room_offset(self) -> Offset:
        """Where `room` begins within a cell."""
        return Offset(self.name_width + _AROUND_NAME, 0) if self.shape is Shape.LINE else Offset(1, 1)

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
    """`per_row` cells in a row of a group, `blocks` groups side by side, `gap` blank lines between groups.

    `lead`: the columns before the first cell. `spacing`: those between two cells.
    """

    shape: Shape
    cell: int
    per_row: int
    blocks: int
    gap: int
    lead: int
    spacing: int = 1

    def offset(self, column: int) -> int:
        step = self.cell + self.spacing
        return self.lead + column * step + (column // TEN if self.shape.is_sign else 0)

    @property
    def block(self) -> int:
        """Return the width of a group."""
        return self.offset(self.per_row - 1) + self.cell + 1

    def lines(self, nodes: int) -> int:
        """Return the lines of a group, with those that follow it."""
        return -(-nodes // self.per_row) * (self.shape.lines + self.shape.blank_lines) + self.gap

    def stacks(self, groups: Sequence[Group]) -> list[Sequence[Group]]:
        each = -(-len(groups) // self.blocks)
        return [groups[first : first + each] for first in range(0, len(groups), each)]

    def height(self, groups: Sequence[Group]) -> int:
        tallest = max(sum(self.lines(len(names)) for _, names in stack) for stack in self.stacks(groups))
        return tallest - self.gap - self.shape.blank_lines


def numbers_of(names: Sequence[str]) -> dict[str, str]:
    """Return the names without the beginning that all share: `node007` is `007`. A number is kept whole."""
    first, last = min(names, default=""), max(names, default="")
    shared = next(
        (index for index, pair in enumerate(zip(first, last, strict=False)) if pair[0] != pair[1]), len(first)
    )
    start = len(first[: min(shared, len(first) - 1)].rstrip("0123456789"))
    return {name: name[start:] for name in names}


def arrange(groups: Sequence[Group], width: int, height: int, *, tall: bool = True) -> CellLayout:
    """Return the layout with the richest shape in which all nodes fit, else the lowest.

    It depends on no node's state, so a fault never changes it. `tall`: cards may exceed two lines.
    """
    groups = [group for group in groups if group[1]]
    if not groups:
        return CellLayout()
    numbers = numbers_of([name for _, names in groups for name in names])
    label = min(_LABEL, max(cell_len(text) for text, _ in groups))
    trials = list(_trials(groups, numbers, label + 2 if label else 1, Size(width, height)))
    allowed = (trial for trial in trials if tall or trial.shape.lines <= Shape.CARD.lines)
    fitting = (trial for trial in allowed if trial.height(groups) <= height)
    return _placed(next(fitting, None) or min(trials, key=lambda each: each.height(groups)), groups, numbers)


def narrowest_like(layout: CellLayout, groups: Sequence[Group]) -> CellLayout:
    """Return the narrowest layout of these groups that has the same shape, and is no higher."""
    while True:
        narrower = arrange(groups, layout.width - 1, layout.height)
        if narrower.shape is not layout.shape or narrower.width >= layout.width:
            return layout
        layout = narrower


def _widest(names: Iterable[str]) -> int:
    return min(_WIDEST_NAME, max(map(cell_len, names)))


def _trials(groups: Sequence[Group], numbers: dict[str, str], lead: int, box: Size) -> Iterator[_Trial]:
    """Yield layouts that fit the width of the box, the best first."""
    name, number = _widest(numbers), _widest(numbers.values())
    card = max(_NARROWEST_CARD, name + 6)
    before_signs = lead + number + 1

    def single(shape: Shape, cell: int, lead: int = lead, spacing: int = 1) -> _Trial:
        return _Trial(shape, cell, per_row=1, blocks=1, gap=0, lead=lead, spacing=spacing)

    for narrowest in (
        single(Shape.LARGE_CARD, max(_NARROWEST_LARGE_CARD, card)),
        single(Shape.TALL_CARD, card),
        single(Shape.CARD, card),
        single(Shape.TIGHT_CARD, card),
        single(Shape.LINE, name + _AROUND_NAME + _NARROWEST_LINE_TEXT),
        single(Shape.NAME, name + _AROUND_NAME),
        single(Shape.NUMBER, number + _AROUND_NAME),
        single(Shape.NUMBER, number + _AROUND_NAME, spacing=0),  # the place for the mark still parts them
        single(Shape.SIGN, 1, before_signs),
        single(Shape.DENSE, 1, before_signs, spacing=0),
    ):
        if not narrowest.shape.is_sign and len(numbers) * narrowest.cell * narrowest.shape.lines > box.area:
            continue
        if narrowest.shape is Shape.LINE:
            yield from _line_trials(narrowest, groups, name + _AROUND_NAME, box.width)
        elif narrowest.shape is Shape.DENSE or narrowest.block <= box.width:
            yield from _widest_row_trials(narrowest, groups, box.width)


def _widest_row_trials(single: _Trial, groups: Sequence[Group], width: int) -> Iterator[_Trial]:
    """Yield the layouts of one shape, with more and more groups side by side. `single` has one narrow cell in a row."""
    shape, sizes = single.shape, {len(names) for _, names in groups}
    for blocks in range(1, len(groups) + 1):
        share = width // blocks
        # Signs keep their long rows, in which they are counted.
        row = replace(single, per_row=_cells_per_row(single, sizes, width if shape.is_sign else share))
        if blocks > 1 and row.block > share:
            return
        cell = row.cell
        if shape.is_card:
            cell = max(cell, min(_WIDEST_CARD, (share - row.lead) // row.per_row - 1))
        for gap in (0,) if shape.blank_lines else (1, 0):
            yield replace(row, cell=cell, blocks=blocks, gap=gap)


def _cells_per_row(single: _Trial, group_sizes: Collection[int], width: int) -> int:
    """Return the shortest row with which no group needs more rows than it must. Rows of signs hold whole tens."""
    largest = max(group_sizes)
    most = max(1, sum(single.offset(column) + single.cell < width for column in range(min(largest, width))))

    def evenly(nodes: int) -> int:
        return math.ceil(nodes / math.ceil(nodes / most))

    if not single.shape.is_sign:
        return max(map(evenly, group_sizes))
    if TEN <= most < largest:
        return min(most - most % TEN, math.ceil(evenly(largest) / TEN) * TEN)
    return evenly(largest)


def _line_trials(single: _Trial, groups: Sequence[Group], name_cells: int, width: int) -> list[_Trial]:
    """Return the layouts of lines, the best first. Spare height buys wider lines, which say more."""
    largest = max(len(names) for _, names in groups)
    trials = []
    for blocks in range(1, min(len(groups), width // single.block) + 1):
        shared = width // blocks - single.lead
        for per_row in range(min(largest, shared // (single.cell + 1)), 0, -1):
            cell = min(name_cells + _WIDEST_LINE_TEXT, shared // per_row - 1)
            trials += [replace(single, cell=cell, per_row=per_row, blocks=blocks, gap=gap) for gap in (1, 0)]

    def merit(trial: _Trial) -> tuple[bool, int, int]:
        return trial.cell - name_cells >= _ROOMY_LINE_TEXT, trial.gap, trial.cell

    return sorted(trials, key=merit, reverse=True)


def _placed(trial: _Trial, groups: Sequence[Group], numbers: dict[str, str]) -> CellLayout:
    stacks = trial.stacks(groups)
    width, height = trial.block * len(stacks), trial.height(groups)
    layout = CellLayout(trial.shape, trial.cell, width, height, numbers=numbers, name_width=_widest(numbers))
    room = _widest(numbers.values())
    for index, stack in enumerate(stacks):
        left, top = index * trial.block, 0
        for label, names in stack:
            layout.labels.setdefault(top, []).append(Label(left + 1, label[:_LABEL]))
            for position, name in enumerate(names):
                row, column = divmod(position, trial.per_row)
                y = top + row * (trial.shape.lines + trial.shape.blank_lines)
                layout.places[name] = (left + trial.offset(column), y)
                layout.rows.setdefault(y, []).append(name)
                if trial.shape.is_sign and not column:
                    layout.labels.setdefault(y, []).append(
                        Label(left + trial.lead - room - 1, numbers[name][-room:], True)
                    )
            top += trial.lines(len(names))
    return layout
