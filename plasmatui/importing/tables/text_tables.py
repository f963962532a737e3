"""Read text tables: CSV with any separator, tables drawn with bars, and columns aligned with blanks."""

from __future__ import annotations

import csv
import io
import re
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Final, NamedTuple

from plasmatui.importing.files import Source
from plasmatui.importing.machine import UnreadableError
from plasmatui.importing.sizes import MOST_ROWS as MOST_ROWS
from plasmatui.importing.sizes import SEPARATORS

CELL_LIMIT: Final = 1000
"""Most characters of a cell that are read. A card's name and address take fifty."""
_LONGEST_LINE: Final = 5000
"""Most characters of a line in a table without separators."""
_RULE: Final = re.compile(r"[\s|+:=-]*-[\s|+:=-]*")
_MARKDOWN_RULE: Final = re.compile(r"(?m)^ {0,3}\|? ?:?-{3,200}:? ?\| ?:?-{3}")
_STRUCK: Final = re.compile(r"~~([^~]+)~~")
_LEAKED_RETURN: Final = "_x000D_"
"""Excel's escape for a carriage return, which converters such as pandas leave in the text."""
_ESCAPED_BAR: Final = "\uffff"
"""Stands for Markdown's `\\|` while a row is split."""
_FORMULA: Final = re.compile(r'="(.*)"', re.S)


class Run(NamedTuple):
    """A part of a cell's text. `struck` is None if the cell's own style decides that."""

    text: str
    struck: bool | None = None


def cell_of(runs: Iterable[Run], *, struck: bool = False) -> tuple[str, bool]:
    """Return a cell's text, and whether all of it is struck out. Otherwise, the parts that are struck out are dropped.

    Args:
        struck: the cell's own style strikes its text out.
    """
    runs = list(runs)
    kept = clean_cell("".join(run.text for run in runs if not (struck if run.struck is None else run.struck)))
    whole = kept or clean_cell("".join(run.text for run in runs))
    return whole, whole != kept


@dataclass(frozen=True)
class Row:
    """A row with its place. `cells` are stripped of blanks.

    Attributes:
        struck: indexes of cells that are struck out. uncalculated: of formulas without a value.
    """

    place: str
    cells: tuple[str, ...]
    hidden: bool = False
    struck: frozenset[int] = frozenset()
    uncalculated: frozenset[int] = frozenset()

    @property
    def blank(self) -> bool:
        return not any(self.cells)


@dataclass(frozen=True)
class Sheet:
    """A table of a file.

    Attributes:
        name: of the sheet; empty if the file has only one.
        sure: False if the columns are separated by blanks, since any text contains them.
    """

    name: str
    rows: tuple[Row, ...]
    sure: bool = True
    hidden: bool = False


@lru_cache(maxsize=2)
def read_table(source: Source) -> Sheet | None:
    """Read a text as a table. Return None if its lines have no common columns."""
    text = source.text
    found = re.match(r"sep=(.)\n", text)
    separator = found[1] if found else "|" if _MARKDOWN_RULE.search(text) else _separator(text)
    if not separator:
        return _aligned(source)
    _check_quotes(source, separator)
    rows: list[Row] = []
    if separator == "|":
        text = text.replace("\\|", _ESCAPED_BAR)
    reader = csv.reader(io.StringIO(text), delimiter=separator, skipinitialspace=True)
    line = 1
    try:
        for cells in reader:
            if separator == "|" and _RULE.fullmatch("|".join(cells)):
                cells = []
            if not (found and line == 1):
                rows.append(_row(source.at(line), cells, is_markdown=separator == "|"))
            line = reader.line_num + 1
            if len(rows) > MOST_ROWS:
                raise UnreadableError(f"{source.at(line)}: found more than {MOST_ROWS} rows")
    except csv.Error as error:
        raise UnreadableError(f"{source.at(line)}: found a row that cannot be read: {error}") from None
    return Sheet("", tuple(rows))


def _row(place: str, texts: Sequence[str], *, is_markdown: bool) -> Row:
    cells = [_text_cell(text, is_markdown=is_markdown) for text in texts]
    struck = frozenset(index for index, (_, is_struck) in enumerate(cells) if is_struck)
    return Row(place, tuple(text for text, _ in cells), struck=struck)


def _text_cell(text: str, *, is_markdown: bool) -> tuple[str, bool]:
    """Read a cell. Markdown strikes out `~~like this~~`. In other tables that may be a part of a password."""
    text = text.replace(_LEAKED_RETURN, " ").replace(_ESCAPED_BAR, "|")
    if "~~" not in text or not (is_markdown or _STRUCK.fullmatch(text.strip())):
        return clean_cell(text), False
    return cell_of(Run(part, index % 2 == 1) for index, part in enumerate(_STRUCK.split(text[:CELL_LIMIT])))


def _check_quotes(source: Source, separator: str) -> None:
    """Refuse a table in which a cell's quotation mark is never closed: all rows below would be lost in that cell."""
    if source.text.count('"') % 2 == 0:
        return
    reader = csv.reader(io.StringIO(source.text), delimiter=separator, skipinitialspace=True, strict=True)
    line = 1
    try:
        for _ in reader:
            line = reader.line_num + 1
    except csv.Error as error:
        if "end of data" in str(error):
            raise UnreadableError(f"{source.at(line)}: found a quotation mark that nothing closes") from None


def clean_cell(text: str) -> str:
    """Remove the marks with which spreadsheets protect text from conversion."""
    text = re.sub(r"(?i)<br ?/?>", " ", text[:CELL_LIMIT]).strip().strip("\ufeff\u200b").replace("\xa0", " ")
    formula = _FORMULA.fullmatch(text)
    return " ".join((formula[1] if formula else text).removeprefix("'").split())


def _separator(text: str) -> str:
    """Return the separator with which the most lines have the same number of columns, or ""."""
    lines = [line for line in text[:100_000].split("\n")[:200] if line.strip() and not _RULE.fullmatch(line)]
    best, most = "", 0.0
    if not lines:
        return ""
    for separator in SEPARATORS:
        try:
            counts = Counter(len(cells) for cells in csv.reader(lines, delimiter=separator))
        except csv.Error:
            continue
        columns, rows = max(counts.items(), key=lambda item: (item[0] > 1, item[1], item[0]))
        worth = rows / len(lines) * min(columns, 4) if columns > 1 else 0.0
        if worth > most:
            best, most = separator, worth
    return best if most >= 1 else ""


def _aligned(source: Source) -> Sheet | None:
    """Split columns that are separated by blanks, as in the output of `column -t` and many commands."""
    lines = [line if len(line) <= _LONGEST_LINE else "" for line in source.text.split("\n")[:MOST_ROWS]]
    wide = sum(bool(re.search(r"\S  +\S", line)) for line in lines)
    filled = sum(bool(line.strip()) for line in lines)
    between = r" {2,}|\t" if wide * 2 > filled else r"\s+"
    rows = tuple(
        Row(source.at(number), tuple(map(clean_cell, re.split(between, line.strip()))) if line.strip() else ())
        for number, line in enumerate(lines, 1)
    )
    return Sheet("", rows, sure=False) if filled and sum(len(row.cells) > 1 for row in rows) * 2 > filled else None
