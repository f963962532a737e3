"""Tell a generated file that somebody has edited from one that is only outdated."""

from __future__ import annotations

import hashlib
import re
from enum import Enum, auto
from pathlib import Path
from typing import Final

from plasmatui.flake.deployed import PLANNED, STATE_VERSION, has_header, text_of
from plasmatui.flake.git import earlier_texts
from plasmatui.flake.records import read_record
from plasmatui.flake.user_flake import HEADER

_TOKEN: Final = re.compile(
    r"""(?P<comment> \#[^\n]* )
      | (?P<indented> ''(?: ''['$\\] | '(?!') | [^'] )*'' )
      | "(?: \\. | [^"\\] )*"
      | (?P<last_comma> ,(?=\s*\}) )
      | \w[\w'-]*
      | \S""",
    re.VERBOSE | re.DOTALL,
)
"""Enough of Nix's syntax to tell the white space between its words from that in its strings."""

CONFLICT_ADVICE = (
    "Either move the edit to local.nix or modules/ and run `plasmatui setup flake`, which replaces edited files and "
    "keeps copies, or take back the change of the inventory."
)


class State(Enum):
    """How a file compares with the text that would be generated now."""

    CURRENT = auto()
    OUTDATED = auto()  # or missing
    EDITED = auto()
    CONFLICT = auto()  # both edited and outdated
    UNKNOWN = auto()  # edited or outdated: it was written before digests were recorded


def locate(path: str) -> tuple[str, str]:
    """Return the folder that has the record of a file of the flake, and the file's path in that folder."""
    folder, _, name = path.rpartition("/")
    return (folder, name) if path.startswith("nodes/") else ("", path)


def digest(text: str) -> str:
    """The header, the layout's mark and the release do not count: none of them is a change of the inventory."""
    return _hash(_body(text))


def token_digest(text: str) -> str:
    """Same as `digest`, and what a formatter changes does not count either."""
    return _hash("\0".join(_tokens(_body(text))))


def is_same(text: str, other: str) -> bool:
    return token_digest(text) == token_digest(other)


def is_recorded(flake: Path, path: str, text: str) -> bool:
    """Whether a text is the one that was last generated for a file, however it is formatted."""
    folder, name = locate(path)
    record = read_record(flake / folder)
    if name not in record.digests:
        return False
    if digest(text) == record.digests[name]:
        return True
    if name in record.token_digests:
        return token_digest(text) == record.token_digests[name]
    # A record of 0.7.0 knows only the exact text, which git may still have.
    return any(digest(each) == record.digests[name] and is_same(each, text) for each in earlier_texts(flake, path))


def state_of(flake: Path, path: str, wanted: str) -> State:
    text = text_of(flake / path)
    if text == wanted or _tokens(HEADER.sub("", text)) == _tokens(HEADER.sub("", wanted)):
        return State.CURRENT
    if not text or is_same(text, wanted) or is_recorded(flake, path, text):
        return State.OUTDATED
    folder, name = locate(path)
    if name not in read_record(flake / folder).digests:
        return State.UNKNOWN if has_header(flake / path) else State.EDITED
    return State.EDITED if is_recorded(flake, path, wanted) else State.CONFLICT


def _body(text: str) -> str:
    return STATE_VERSION.sub("", HEADER.sub("", text).replace(PLANNED, ""))


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode(errors="surrogateescape")).hexdigest()[:16]


def _tokens(text: str) -> list[str]:
    """Formatters break lines, indent strings, and put a comma after a function's last argument."""
    tokens = []
    for token in _TOKEN.finditer(text):
        if token["comment"] or token["indented"]:
            tokens += [line.strip() for line in token[0].splitlines()]
        elif not token["last_comma"]:
            tokens.append(token[0])
    return tokens


def conflict_text(paths: str) -> str:
    return f"The inventory needs a change in {paths} of the flake, which somebody has edited."
