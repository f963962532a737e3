"""The node grid: a cell for each node. It only draws; its owner has cursor, marks and the nodes' states."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from operator import attrgetter
from typing import ClassVar, NamedTuple

import msgspec
from msgspec.structs import replace
from rich.cells import cell_len
from rich.segment import Segment
from rich.style import Style
from textual import events
from textual.geometry import Region, Size
from textual.message import Message
from textual.scroll_view import ScrollView
from textual.strip import Strip

from plasmatui.report.glyphs import Glyphs
from plasmatui.report.lines import TextPart
from plasmatui.ui.widgets.cell_layout import CellLayout, Label, Shape
from plasmatui.ui.widgets.drawing import Styles, fit


class Face(msgspec.Struct, frozen=True):
    """What a cell shows. Only cards and lines have more than the sign.

    Attributes:
        corner: beside the name of a card. state: the first words. detail: on the next line, or else after `state`.
        progress: from 0 to 1. loud: the name has the colour of the sign, too.
        lines: what stands in place of `state` and `detail`. None is wider than `CellLayout.room`.
    """

    sign: str
    style: str
    loud: bool = False
    corner: str = ""
    state: TextPart = ("", "")
    detail: str = ""
    progress: float | None = None
    lines: tuple[tuple[TextPart, ...], ...] = ()


class _Piece(NamedTuple):
    """A part of a line, with its first column and the one after its last."""

    x: int
    end: int
    segments: list[Segment]


def _piece(x: int, segments: list[Segment]) -> _Piece:
    return _Piece(x, x + sum(cell_len(segment.text) for segment in segments), segments)


class CellGrid(ScrollView, can_focus=True, inherit_bindings=False):
    """`face_of` returns the face of a node, for the layout in `cells`."""

    ALLOW_SELECT = False
    COMPONENT_CLASSES: ClassVar[set[str]] = {"cellgrid--card", "cellgrid--cursor", "cellgrid--marked"}
    DEFAULT_CSS = "CellGrid { overflow-x: hidden; scrollbar-size-vertical: 1; }"

    @dataclass
    class Picked(Message):
        """A click on a node. `mark`: with ctrl, or the right button."""

        node: str
        mark: bool

    def __init__(self, face_of: Callable[[str], Face], glyphs: Glyphs, *, id: str | None = None) -> None:  # noqa: A002 - Textual's word
        super().__init__(id=id)
        self.cells = CellLayout()
        self._face_of = face_of
        self._glyphs = glyphs
        self._faces: dict[str, Face] = {}
        self._drawn: dict[str, list[_Piece]] = {}
        """The lines of each cell. A cursor key draws two cells again, and takes the rest of their rows from here."""
        self._cursor = ""
        self._marks: frozenset[str] = frozenset()
        self._styles = Styles(self)

    def set_layout(self, layout: CellLayout) -> None:
        if layout != self.cells:
            self.cells = layout
            self._faces.clear()
            self._drawn.clear()
            self.virtual_size = Size(0, layout.height)
            self.refresh()
            self.call_after_refresh(self._show_cursor)

    def renew(self, names: Iterable[str]) -> None:
        """Draw those of these nodes whose face has changed. Of new readings, only their own lines are drawn."""
        changed, with_new_readings = [], []
        for name in self._faces.keys() & names:
            before, face = self._faces[name], self._face_of(name)
            if face == before:
                continue
            self._faces[name] = face
            self._drawn.pop(name, None)
            if len(face.lines) == len(before.lines) and replace(before, lines=face.lines) == face:
                with_new_readings += self._changed_lines(name, before, face)
            else:
                changed.append(name)
        self._draw(changed)
        if with_new_readings and self.display:
            self.refresh(*with_new_readings)

    def _changed_lines(self, name: str, before: Face, after: Face) -> list[Region]:
        x, y = self.cells.room_offset + self.cells.places[name]
        pairs = enumerate(zip(before.lines, after.lines, strict=True), start=y - self.scroll_offset.y)
        return [Region(x, line, self.cells.room.width, 1) for line, (old, new) in pairs if old != new]

    def point(self, cursor: str, marks: frozenset[str]) -> None:
        """Show the cursor and the marks."""
        moved = cursor != self._cursor
        changed = {*(marks ^ self._marks), *((cursor, self._cursor) if moved else ())}
        self._cursor, self._marks = cursor, marks
        self._draw(changed)
        if moved:
            self._show_cursor()

    def _show_cursor(self) -> None:
        if self._cursor in self.cells.places and 0 < self.size.height < self.cells.height:
            area = Region(0, self.cells.places[self._cursor][1], 1, self.cells.shape.lines)
            self.scroll_to_region(area, animate=False, force=True, immediate=True)

    def _draw(self, names: Iterable[str]) -> None:
        layout, top = self.cells, self.scroll_offset.y
        regions = []
        for name in names:
            self._drawn.pop(name, None)
            if name in layout.places:
                x, y = layout.places[name]
                # The brackets of the cursor stand on both sides of a sign.
                regions.append(Region(x - 1, y - top, layout.cell + 2, layout.shape.lines))
        if regions and self.display:
            self.refresh(*regions)

    def on_click(self, event: events.Click) -> None:
        if name := self.cells.at(event.x, event.y + self.scroll_offset.y):
            self.post_message(self.Picked(name, event.ctrl or event.button == 3))

    def on_resize(self) -> None:
        self._show_cursor()

    def notify_style_update(self) -> None:
        super().notify_style_update()
        self._styles.clear()
        self._drawn.clear()

    def render_line(self, y: int) -> Strip:
        y += self.scroll_offset.y
        layout, base = self.cells, self._styles.base()
        pieces = [self._label(label) for label in layout.labels_at(y, top=y == self.scroll_offset.y)]
        for line in range(layout.shape.lines):
            pieces += [(self._drawn.get(name) or self._lines_of(name))[line] for name in layout.rows.get(y - line, ())]
        segments, end = [], 0
        for piece in sorted(pieces, key=attrgetter("x")):
            if piece.x > end:
                segments.append(Segment(" " * (piece.x - end), base))
            segments += piece.segments
            end = piece.end if piece.x >= end else end + piece.end - piece.x
        return Strip(segments, end).crop_extend(0, self.size.width, base)

    def _label(self, label: Label) -> _Piece:
        style = self._styles["role-muted" if label.number else "bold"]
        return _piece(label.x, [Segment(fit(label.text, cell_len(label.text)), style)])

    def _lines_of(self, name: str) -> list[_Piece]:
        lines = self._drawn[name] = [_piece(*self._cell(name, line)) for line in range(self.cells.shape.lines)]
        return lines

    def _cell(self, name: str, line: int) -> tuple[int, list[Segment]]:
        """Return a line of a cell, and the column where it begins."""
        layout, x = self.cells, self.cells.places[name][0]
        face = self._faces.get(name)
        if face is None:
            face = self._faces[name] = self._face_of(name)
        here, marked = name == self._cursor, name in self._marks
        if layout.shape.is_sign:
            if not here:
                return x, [Segment(face.sign, self._on("marked" if marked else "", face.style))]
            sign = Segment(face.sign, self._styles[f"reverse {'underline ' * marked}{face.style.removeprefix('dim ')}"])
            if layout.shape is Shape.DENSE:
                return x, [sign]
            bold = self._styles["bold role-mark" if marked else "bold"]
            return x - 1, [Segment("[", bold), sign, Segment("]", bold)]
        if layout.shape.is_card:
            # Without blank lines, the band behind each title tells one card from the next.
            is_bare = layout.shape is Shape.TIGHT_CARD and line > 0
            ground = "cursor" if here else "" if is_bare else "card"
            parts = self._card_line(name, face, line, here=here, marked=marked)
        else:
            ground = "cursor" if here else ""
            parts = self._single_line(name, face, here=here, marked=marked)
        return x, list(Segment.simplify(Segment(text, self._on(ground, style)) for text, style in parts if text))

    def _on(self, ground: str, style: str) -> Style:
        """Return a style on the background of a component class."""
        return self._styles.over(f"cellgrid--{ground}", style) if ground else self._styles[style]

    def _single_line(self, name: str, face: Face, *, here: bool, marked: bool) -> list[TextPart]:
        layout = self.cells
        if layout.shape is Shape.NUMBER:
            text = fit(layout.numbers[name], layout.cell - 3)
        else:
            text = fit(name, layout.name_width)
        calm = "bold" if here else "" if layout.shape is Shape.LINE else "role-muted"
        style = face.style if face.loud else "role-mark" if marked else calm
        parts = [(f"{face.sign} ", face.style), (text, style), (self._glyphs["mark"] if marked else " ", "role-mark")]
        return parts + self._words(face, 0) if layout.shape is Shape.LINE else parts

    def _card_line(self, name: str, face: Face, line: int, *, here: bool, marked: bool) -> list[TextPart]:
        glyph, room = self._glyphs, self.cells.room.width
        edge: TextPart = (
            glyph["cursor" if here else "edge"],
            face.style if face.loud else "bold" if here else "role-muted",
        )
        if line == 0:
            mark = f" {glyph['mark']}" if marked else ""
            title = fit(name, min(cell_len(name), room - 2 - len(mark)))
            rest = room - 2 - cell_len(title) - len(mark)
            corner = fit(face.corner if cell_len(face.corner) < rest else "", rest, "right")
            named: TextPart = (title, f"bold {face.style}" if face.loud else "bold")
            return [edge, (f"{face.sign} ", face.style), named, (mark, "bold role-mark"), (f"{corner} ", "role-muted")]
        return [edge, *self._words(face, line - 1), (" ", "")]

    def _words(self, face: Face, line: int) -> list[TextPart]:
        """Return a line of a cell's room, in its full width."""
        room = self.cells.room.width
        if face.lines or line > 1:
            parts = face.lines[line] if line < len(face.lines) else ()
            return [*parts, (" " * (room - sum(cell_len(text) for text, _ in parts)), "")]
        text, style = face.state if line == 0 else ("", "")
        has_more = bool(face.detail) or face.progress is not None
        if line == 0 and (self.cells.room.height > 1 or not has_more or cell_len(text) + 7 > room):
            return [(fit(text, room), style)]
        lead = f"{text}  " if text else ""
        room -= cell_len(lead)
        if face.progress is None:
            detail = face.detail if line == 1 or cell_len(face.detail) <= room else ""
            return [(lead, style), (fit(detail, room), "role-muted")]
        full = int(room * face.progress)
        return [
            (lead, style),
            (self._glyphs["bar"] * full, face.style),
            (self._glyphs["rest"] * (room - full), "role-muted"),
        ]
