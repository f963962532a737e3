"""The text of a cell: tidied for names and addresses, and as it was written for secrets."""

from __future__ import annotations

import re
from typing import Final

MAX_CELL_CHARS: Final = 1000
"""Most characters of a cell that are read. A card's name and address take fifty."""
_TEXT_FORMULA_RE: Final = re.compile(r'="(.*)"', re.S)


class TidiedText(str):
    """A cell's text that differs from what was written."""

    written: str


def tidied(text: str, written: str) -> str:
    """Return `text`, from which `as_written` gets `written` back."""
    if text == written:
        return text
    cell = TidiedText(text)
    cell.written = written
    return cell


def as_written(cell: str) -> str:
    """Return a cell with all its blanks and marks."""
    return cell.written if isinstance(cell, TidiedText) else cell


def clean_cell(text: str) -> str:
    """Remove spare blanks, and the marks with which spreadsheets protect text from conversion."""
    written = text[:MAX_CELL_CHARS].strip("\r\n")
    if formula := _TEXT_FORMULA_RE.fullmatch(written.strip()):
        written = formula[1]
    text = re.sub(r"(?i)<br ?/?>", " ", written).strip().strip("\ufeff\u200b")
    return tidied(" ".join(text.removeprefix("'").split()), written)
