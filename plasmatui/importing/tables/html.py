"""Read tables of HTML pages. Many websites "export to Excel" by saving one as .xls."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from html.parser import HTMLParser
from typing import Final

from plasmatui.importing.files import Source
from plasmatui.importing.tables.text_tables import CELL_LIMIT, MOST_ROWS, Row, Run, Sheet, cell_of

_MOST_COLUMNS: Final = 500
_DEEPEST: Final = 100
_BREAKS: Final = ("br", "p", "div", "li")
_VOID: Final = ("br", "img", "input", "hr", "wbr", "col", "meta", "link")
_STRIKING: Final = ("s", "strike", "del")
_ASIDES: Final = ("script", "style", "rt", "rp", "comment")
"""Elements whose text is no part of a cell. `rt` is a phonetic guide, `comment` a note of LibreOffice."""
_CLASS_RULE: Final = re.compile(r"\.([\w-]{1,60})\s{0,60}\{([^{}]*)")
_STRUCK: Final = re.compile(r"(?i)line-through")
_HIDDEN: Final = re.compile(r"(?i)display\s*:\s*none")

Attributes = dict[str, str | None]


def is_html(source: Source) -> bool:
    """Whether a text is HTML with a table."""
    return re.match(r"\s*<", source.text) is not None and re.search(r"(?i)<tr[\s>]", source.text) is not None


def read_html(source: Source) -> list[Sheet]:
    """Return all tables."""
    reader = _Reader(source)
    reader.feed(source.text)
    reader.close()
    return [Sheet("", tuple(rows)) for rows in reader.tables if rows]


@dataclass
class _Cell:
    """A cell. `rows` counts those that it has yet to fill."""

    columns: int
    rows: int
    runs: list[Run] = field(default_factory=list)


@dataclass(frozen=True)
class _Element:
    """An open element within a row."""

    tag: str
    struck: bool
    aside: bool


class _Reader(HTMLParser):
    """Collects the cells. Rows of a nested table come before the row that contains it."""

    def __init__(self, source: Source) -> None:
        super().__init__()
        self._source = source
        self._count = 0
        self._cells: list[_Cell] | None = None
        self._cell: _Cell | None = None
        self._above: list[_Cell] = []  # by column
        self._open: list[_Element] = []
        self._is_hidden = False
        self._classes: dict[str, str] = {}  # the declarations of each, as Excel's "Web Page" has them
        self.tables: list[list[Row]] = [[]]

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        attributes = dict(attrs)
        style = self._style_of(attributes)
        if tag == "table":
            self.tables.append([])
            self._above = []
            return
        if tag == "tr":
            self._end_row()
            self._cells, self._is_hidden = [], "hidden" in attributes or bool(_HIDDEN.search(style))
        elif tag in ("td", "th"):
            self._end_cell()
            self._cell = _Cell(min(_span(attributes, "colspan"), _MOST_COLUMNS), _span(attributes, "rowspan"))
        elif tag in _BREAKS:
            self.handle_data(" ")
        if self._cells is not None and tag not in _VOID and len(self._open) < _DEEPEST:
            self._open.append(_Element(tag, tag in _STRIKING or bool(_STRUCK.search(style)), tag in _ASIDES))

    def handle_endtag(self, tag: str) -> None:
        if tag in ("td", "th"):
            self._end_cell()
        elif tag in ("tr", "table"):
            self._end_row()
        elif tag in (tags := [element.tag for element in reversed(self._open)]):
            del self._open[-1 - tags.index(tag) :]
        if tag in _BREAKS:
            self.handle_data(" ")

    def handle_data(self, data: str) -> None:
        if self.cdata_elem == "style":
            self._classes |= dict(_CLASS_RULE.findall(data))
        is_aside = any(element.aside for element in self._open)
        if self._cell is not None and not is_aside and len(self._cell.runs) < CELL_LIMIT:
            self._cell.runs.append(Run(data, any(element.struck for element in self._open)))

    def _style_of(self, attributes: Attributes) -> str:
        of_classes = (self._classes.get(name, "")[:CELL_LIMIT] for name in (attributes.get("class") or "").split()[:9])
        return ";".join([attributes.get("style") or "", *of_classes])

    def _end_cell(self) -> None:
        if self._cell is not None and self._cells is not None and len(self._cells) < _MOST_COLUMNS:
            self._fill_from_above(self._cells)
            self._cells += [self._cell] * self._cell.columns
        self._cell = None
        del self._open[1:]  # all but the row

    def _fill_from_above(self, cells: list[_Cell]) -> None:
        """Add the cells of earlier rows that reach into the next columns of this one."""
        while len(cells) < len(self._above) and self._above[len(cells)].rows:
            cells.append(self._above[len(cells)])

    def _end_row(self) -> None:
        self._end_cell()
        cells, self._cells, self._open = self._cells, None, []
        if cells is None or self._count >= MOST_ROWS:
            return
        reaching = [column for column, cell in enumerate(self._above, 1) if cell.rows]
        cells += [cell if cell.rows else _Cell(1, 1) for cell in self._above[len(cells) : max(reaching, default=0)]]
        distinct = {id(cell): cell for cell in cells}
        for cell in distinct.values():
            cell.rows -= 1
        self._above = cells
        if cells:
            self._count += 1
            read = {key: cell_of(cell.runs) for key, cell in distinct.items()}
            texts = tuple(read[id(cell)][0] for cell in cells)
            struck = frozenset(column for column, cell in enumerate(cells) if read[id(cell)][1])
            self.tables[-1].append(Row(self._source.at(self.getpos()[0]), texts, self._is_hidden, struck))


def _span(attributes: Attributes, name: str) -> int:
    text = (attributes.get(name) or "").strip()
    return max(1, int(text)) if re.fullmatch("[0-9]{1,4}", text) else 1
