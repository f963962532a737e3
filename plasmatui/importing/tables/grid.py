"""The cells of a sheet while it is read from a zip of XML, as Excel and LibreOffice save it.

The XML is read as a stream, with limits for the unpacked size. Document types are refused, so that no entity expands.
"""

from __future__ import annotations

import zipfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Final
from xml.parsers import expat

from plasmatui.importing.machine import UnreadableError
from plasmatui.importing.sizes import MOST_CELLS as MOST_CELLS
from plasmatui.importing.tables.text_tables import MOST_ROWS, Row

LARGEST_PART: Final = 64 << 20
"""Most bytes of an unpacked part of the file."""
MOST_COLUMNS: Final = 500
MOST_SHEETS: Final = 100
_MOST_AREAS: Final = 10_000
_PIECE: Final = 1 << 16

Attributes = dict[str, str]


@dataclass
class Grid:
    """The filled cells of a sheet, by row and column from 1.

    Attributes:
        source: name of the file, for messages.
        merged: merged areas: left, top, right, bottom.
        count: number of cells so far.
        hidden: rows. struck, uncalculated: columns by row, as in `Row`.
    """

    source: str
    found: dict[int, dict[int, str]] = field(default_factory=dict)
    merged: list[tuple[int, int, int, int]] = field(default_factory=list)
    count: int = 0
    hidden: set[int] = field(default_factory=set)
    struck: dict[int, set[int]] = field(default_factory=dict)
    uncalculated: dict[int, set[int]] = field(default_factory=dict)

    def put(self, row: int, column: int, text: str | None, *, struck: bool = False) -> None:
        """Add a cell. None: a formula without a value.

        Raises:
            UnreadableError: there are too many.
        """
        if column <= MOST_COLUMNS:
            self.add(1)
            self.found.setdefault(row, {})[column] = text or ""
            if struck or text is None:
                (self.uncalculated if text is None else self.struck).setdefault(row, set()).add(column)

    def add(self, cells: int) -> None:
        """Count cells, and check the limits."""
        self.count += cells
        if self.count > MOST_CELLS or len(self.found) > MOST_ROWS:
            raise UnreadableError(f"{self.source}: found more cells than any list of machines has")

    def rows(self, sheet: str) -> Iterator[Row]:
        """Return the rows, including empty ones in between. All cells of a merged area get the text of the first."""
        self._fill()
        last = 0
        for number in sorted(self.found):
            for blank in range(last + 1, min(number, last + 3)):
                yield Row(f"{self.source}:{sheet}:{blank}", ())
            row = self.found[number]
            cells = tuple(row.get(column, "") for column in range(1, max(row, default=0) + 1))
            struck, uncalculated = (
                frozenset(column - 1 for column in marked.get(number, ()))
                for marked in (self.struck, self.uncalculated)
            )
            yield Row(f"{self.source}:{sheet}:{number}", cells, number in self.hidden, struck, uncalculated)
            last = number

    def _fill(self) -> None:
        for left, top, right, bottom in self.merged[:_MOST_AREAS]:
            text = self.found.get(top, {}).get(left, "")
            if not text or not 0 <= right - left <= MOST_COLUMNS or not 0 <= bottom - top <= 1000:
                continue
            self.add((right - left + 1) * (bottom - top + 1))
            for row in range(top, bottom + 1):
                for column in range(left, right + 1):
                    self.found.setdefault(row, {}).setdefault(column, text)


def read_part(
    archive: zipfile.ZipFile,
    source: str,
    part: str,
    start: Callable[[str, Attributes], None],
    end: Callable[[str], None] | None = None,
    text: Callable[[str], None] | None = None,
) -> None:
    """Parse a part, and call the handlers for tags, without name spaces, and for text.

    Raises:
        UnreadableError: the part is missing, damaged, or too large.
    """

    def forbidden(*_: object) -> None:
        raise UnreadableError(f"{source}: found a document type in {part}, which no spreadsheet has")

    def begin(tag: str, attributes: Attributes) -> None:
        start(tag.rpartition(" ")[2], {key.rpartition(" ")[2]: value for key, value in attributes.items()})

    parser = expat.ParserCreate(namespace_separator=" ")
    parser.buffer_text = True
    parser.StartDoctypeDeclHandler = forbidden
    parser.StartElementHandler = begin
    if end is not None:
        finish = end
        parser.EndElementHandler = lambda tag: finish(tag.rpartition(" ")[2])
    if text is not None:
        parser.CharacterDataHandler = text
    try:
        with archive.open(part) as file:
            size = 0
            while piece := file.read(_PIECE):
                size += len(piece)
                if size > LARGEST_PART:
                    raise UnreadableError(f"{source}: unpacks to more than {LARGEST_PART >> 20} MiB")
                parser.Parse(piece, False)
            parser.Parse(b"", True)
    except KeyError:
        raise UnreadableError(f"{source}: lacks its part {part}") from None
    except expat.ExpatError as error:
        raise UnreadableError(f"{source}: {part}: damaged XML at line {error.lineno}") from None
