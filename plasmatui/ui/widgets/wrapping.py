"""Console lines in a widget that is narrower or wider than the console."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from rich.cells import cell_len

from plasmatui.ui.console.vt import Vt
from plasmatui.ui.widgets.console_line_painter import Picture


def text_width(picture: Picture) -> int:
    return cell_len("".join([text for text, _ in picture.runs]).rstrip())


def wrap(rows: Iterable[Picture], vt: Vt, width: int) -> list[Picture]:
    """Return rows of a console as pieces of `width` cells. What the console has wrapped is joined first."""
    lines: list[Picture] = []
    before = 0
    for row in rows:
        if lines and row.number == before + 1 and vt.continues(before):
            lines[-1] = _joined(lines[-1], row)
        else:
            lines.append(row)
        before = row.number
    return [piece for line in lines for piece in _pieces(line, width)]


def _pieces(line: Picture, width: int) -> Iterator[Picture]:
    """Break between words where that takes no more rows: scrolling counts rows by the length of a line."""
    text = "".join([text for text, _ in line.runs]).rstrip()
    length, left = cell_len(text), 0
    for rows_after in range((length - 1) // width, 0, -1):
        blank = text.rfind(" ", max(left, length - rows_after * width - 1), left + width) if text.isascii() else -1
        end = blank + 1 if blank >= 0 and text[left + width] != " " else left + width
        yield replace(line, left=left, end=end)
        left = end
    yield replace(line, left=left, end=None)


def _joined(line: Picture, row: Picture) -> Picture:
    shift = sum(len(text) for text, _ in line.runs)
    moved = {hit: (hit[0], hit[1] + shift, hit[2] + shift) for hit in row.hits}
    current = (*line.current, *(moved[hit] for hit in row.current))
    return replace(line, runs=line.runs + row.runs, hits=(*line.hits, *moved.values()), current=current)
