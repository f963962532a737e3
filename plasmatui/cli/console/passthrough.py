"""Filter the output of a serial console before it reaches the user's terminal.

Console output is untrusted: anyone who controls the machine or its firmware can send control sequences, which the
terminal would obey. Only the following passes: printable text, CR, LF, TAB, BS, and control sequences that move the
cursor, colour text, or erase, insert and delete on the screen, with few and small parameters. So do the few modes
that editors need, which `RESET` takes back. Everything that makes a terminal answer (DSR, DA), switch other modes, set
titles, touch the clipboard, the scrollback or the other screen buffer is dropped.

The states follow the usual parser for terminals (ECMA-48; vt100.net/emu/dec_ansi_parser).
"""

from __future__ import annotations

import codecs
import re
from collections.abc import Callable

from plasmatui.text import DEC_GRAPHICS, PLACEHOLDER, ConsoleDecoder

RESET = "\x1b7\x1b[r\x1b8\x1b[4l\x1b[?1l\x1b[0m"
"""Takes back all that the filter lets a machine set. The cursor is saved, because new margins move it."""

MAX_SEQUENCE = 128
"""Most characters of a control sequence. A longer one is dropped completely."""

MAX_STRING = 4096
"""Most characters that an operating system command or other string can hide, in case its end is missing."""

_PLAIN = re.compile(r"[ -~\r\t\b]+")
_KEPT_CONTROLS = "\r\n\t\b"
_KEPT_ESCAPES = "78DEM"  # save and restore cursor, index, next line, reverse index
_STRING_INTRODUCERS = "PX]^_"  # DCS, SOS, OSC, PM, APC
_C1_STRINGS = "\x90\x98\x9d\x9e\x9f"
_CANCEL = "\x18\x1a"

_SMALL = r"(?:[0-9]{1,4})?"
_KEPT_SEQUENCES = re.compile(
    rf"{_SMALL}[ABCDEFGIZXade`@LMPSTb]"  # cursor moves; erase, insert, delete, scroll and repeat
    rf"|{_SMALL}(?:;{_SMALL})?[Hf]"  # cursor position
    r"|[0-2]?[JK]"  # erase in display and line; never 3, the scrollback
    r"|[su]"  # save and restore cursor, without parameters (with them they mean margins and keyboard modes)
    r"|(?:[0-9]{0,3}[;:]){0,24}[0-9]{0,3}m"  # colours and attributes
)
_KEPT_MODES = re.compile(rf"{_SMALL}(?:;{_SMALL})?r|(?:4|\?1)[hl]")  # scroll margins, insertion, application arrows


class ConsoleFilter:
    """Filters console bytes, which may be split anywhere. Keeps at most a few thousand characters between calls.

    Args:
        encoding: encoding of the user's terminal. If it is not "utf-8", other characters than ASCII become "?".
        modes: let modes pass. The caller must write `RESET` at the end.
    """

    def __init__(self, encoding: str = "utf-8", *, modes: bool = True) -> None:
        self._decoder = ConsoleDecoder()
        self._modes = modes
        self._graphics = {"(": False, ")": False}  # translated here, so that the terminal is never left in that set
        self._charset = "("
        self._encoding = "utf-8" if _is_utf8(encoding) else "ascii"
        self._state: Callable[[str], str] = self._ground
        self._sequence = ""
        self._swallowed = 0

    def feed(self, data: bytes) -> bytes:
        """Return the part of `data`, and of text held back before, that may be written to the terminal."""
        text = self._decoder.feed(data)
        out: list[str] = []
        at = 0
        while at < len(text):
            if text[at] == "\n":  # noise must not leave all later text unreadable; programs choose the set again
                self._graphics["("], self._charset = False, "("
            if self._state == self._ground:
                plain = _PLAIN.match(text, at)
                if plain is not None:
                    out.append(plain[0].translate(DEC_GRAPHICS) if self._graphics[self._charset] else plain[0])
                    at = plain.end()
                    continue
            out.append(self._state(text[at]))
            at += 1
        return "".join(out).encode(self._encoding, "replace")

    # Each state takes one character and returns what it lets through.

    def _ground(self, char: str) -> str:
        if char < " " or char == "\x7f":
            if char == "\x1b":
                self._state = self._escape
            elif char in "\x0e\x0f":
                self._charset = ")" if char == "\x0e" else "("
            return char if char in _KEPT_CONTROLS else ""
        if "\x80" <= char <= "\x9f":
            return self._c1(char)
        if char.isprintable():
            return char
        return " " if char.isspace() else PLACEHOLDER

    def _c1(self, char: str) -> str:
        if char == "\x9b":
            self._begin(self._control)
        elif char in _C1_STRINGS:
            self._begin(self._string)
        return ""

    def _escape(self, char: str) -> str:
        if char == "[":
            self._begin(self._control)
            return ""
        if char in _STRING_INTRODUCERS:
            self._begin(self._string)
            return ""
        if " " <= char <= "/":
            self._state, self._sequence = self._designation, char
            return ""
        if char == "\x1b":
            return ""
        if char < " ":
            return self._control_inside(char)
        self._state = self._ground
        if char > "~":
            return self._ground(char)
        if char == "c":
            return self._reset("\x1b[H\x1b[2J")
        return f"\x1b{char}" if char in _KEPT_ESCAPES else ""

    def _reset(self, erase: str = "") -> str:
        """Replace a reset of the terminal, which would also reset what the user has set."""
        self._graphics, self._charset = {"(": False, ")": False}, "("
        return RESET + erase if self._modes else ""

    def _designation(self, char: str) -> str:
        """Handle ESC and intermediate characters, as in ESC ( 0. They are dropped with their final character."""
        if " " <= char <= "/":
            return ""
        if char < " ":
            return self._control_inside(char)
        self._state = self._ground
        if self._sequence in self._graphics:
            self._graphics[self._sequence] = char == "0"
        return self._ground(char) if char > "~" else ""

    def _control(self, char: str) -> str:
        """Handle parameters and intermediate characters after CSI, up to the final character."""
        if " " <= char <= "?":
            if len(self._sequence) <= MAX_SEQUENCE:  # one more than is kept marks it as too long
                self._sequence += char
            return ""
        if char < " ":
            return self._control_inside(char)
        self._state = self._ground
        if char > "~":
            return self._ground(char)
        sequence = (self._sequence + char).replace(";:0H", ";100H")  # EDK II writes column 100 with two "digits"
        if sequence == "!p":
            return self._reset()
        kept = _KEPT_SEQUENCES.fullmatch(sequence) or (self._modes and _KEPT_MODES.fullmatch(sequence))
        return f"\x1b[{sequence}" if kept and len(sequence) <= MAX_SEQUENCE else ""

    def _string(self, char: str) -> str:
        """Drop the content of OSC, DCS, APC, PM or SOS up to its end, the end of the line, or `MAX_STRING`."""
        self._swallowed += 1
        if char == "\x1b":
            self._state = self._escape  # the backslash of ST is then an escape that is dropped
        elif char in "\x07\x9c\x18\x1a\r\n" or self._swallowed >= MAX_STRING:
            self._state = self._ground
        return char if char in "\r\n" else ""

    def _control_inside(self, char: str) -> str:
        """Handle a control character inside a sequence. It takes effect at once. CAN and SUB end the sequence, ESC
        begins another."""
        if char == "\x1b":
            self._state = self._escape
        elif char in _CANCEL:
            self._state = self._ground
        return char if char in _KEPT_CONTROLS else ""

    def _begin(self, state: Callable[[str], str]) -> None:
        self._state = state
        self._sequence = ""
        self._swallowed = 0


def _is_utf8(encoding: str) -> bool:
    try:
        return codecs.lookup(encoding).name == "utf-8"
    except LookupError:
        return False
