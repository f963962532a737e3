"""Split raw serial bytes into lines of text, in one pass and with bounded memory.

A serial console is a terminal: firmware and menus move the cursor, iPXE and progress displays erase and overwrite,
prompts end without a newline. A line's text is what it showed when the cursor left it.

Control sequences: ECMA-48 5th edition, sections 5.4 (CSI), 5.6 (control strings), 8.3 (CUP, VPA, CUU, CUD, CNL, CPL,
CHA, CUF, CUB, ED, EL); VT100 user guide for RIS, IND and NEL.
"""

from __future__ import annotations

import re
from typing import Final, Protocol

LINE_CAP: Final = 4096
"""Most bytes kept of a line. The rest is dropped."""
SEQUENCE_CAP: Final = 256
"""Most bytes of an unfinished control sequence. A longer one is dropped."""
GLANCES: Final = 400
"""Most calls of `on_glance` within one line of the stream."""
GLANCE_CAP: Final = 512
"""Most bytes of an unfinished line that the sink gets."""

_SGR: Final = re.compile(rb"\x1b\[[0-9;:]*m")
_TEXT: Final = rb"[^\x00-\x08\x0a-\x1f\x7f]*+"
_PLAIN_LINES: Final = re.compile(rb"(?:%b(?:%b%b)*\r?\n)*" % (_TEXT, _SGR.pattern, _TEXT))
"""The groups are not possessive: Python 3.11.2, as in Debian 12, then ends a match inside an unfinished line."""
_BLOCK: Final = 65_536
_TOKEN: Final = re.compile(
    rb"(?P<text>[^\x00-\x08\x0a-\x1f\x7f]+)"
    rb"|(?P<csi>\x1b\[(?P<args>[0-?]*)[ -/]*(?P<final>[@-~]))"
    rb"|(?P<string>\x1b[\]PX^_])"
    rb"|(?P<escape>\x1b[ -/]*[0-Z\\`-~])"
    rb"|(?P<control>[\x00-\x1a\x1c-\x1f\x7f])"
)
_BEGUN: Final = re.compile(rb"\x1b(?:\[[0-?]*[ -/]*|[ -/]*)\Z")
_STRING_END: Final = re.compile(rb"\x07|\x1b\\|\n")


class LineSink(Protocol):
    """Receives the lines. `line` counts line feeds, from 1."""

    def on_line(self, raw: bytes, line: int) -> None:
        """Take a complete line: a line feed came, or the cursor left the line."""

    def on_lines(self, lines: bytes, first: int) -> None:
        """Take complete lines of any length at once, with line feeds between them. `first`: number of the first."""

    def on_glance(self, raw: bytes, line: int) -> None:
        """Take the text before the cursor, just before it is erased or overwritten."""

    def on_pause(self, raw: bytes, line: int) -> None:
        """Take the text before the cursor at the end of a chunk. The line may go on."""


def single_lines(lines: bytes) -> list[bytes]:
    """Return the lines of `LineSink.on_lines` as `on_line` would get them."""
    return [raw[:LINE_CAP] for raw in lines.split(b"\n") if raw]


class SerialScreen:
    """Splits a byte stream into lines for a sink."""

    def __init__(self, sink: LineSink) -> None:
        self._sink = sink
        self._line = 1
        self._rest = b""
        self._in_string = False
        self._buffer = bytearray()
        self._column = 0
        self._row = 0  # 0: not known
        self._base = 0  # the screen's column of the buffer's first byte
        self._return = False  # a carriage return whose next byte has not come
        self._dirty = False  # something visible was written since the last look
        self._glances = 0

    @property
    def line(self) -> int:
        """The number of the current line."""
        return self._line

    def feed(self, data: bytes) -> None:
        """Read a chunk. It may end anywhere, even within a control sequence."""
        if self._rest:
            data = self._rest + data
            self._rest = b""
        position, size = 0, len(data)
        while position < size:
            if self._in_string:
                position = self._skip_string(data, position)
            elif self._buffer or self._return or self._column:
                position = self._step(data, position)
            else:
                position = self._plain(data, position)
        if self._column:
            self._sink.on_pause(bytes(self._buffer[: min(self._column, GLANCE_CAP)]), self._line)

    def finish(self) -> None:
        """Pass on the unfinished last line. Call this when the stream has ended."""
        self._rest = b""
        self._in_string = False
        self._leave()

    def _plain(self, data: bytes, position: int) -> int:
        """Fast path for complete lines without cursor movement, which most are."""
        end = _PLAIN_LINES.match(data, position, position + _BLOCK).end()  # type: ignore[union-attr]  # may be empty
        if end == position:
            return self._step(data, position)
        lines = _SGR.sub(b"", data[position : end - 1]).replace(b"\r", b"")
        self._sink.on_lines(lines, self._line)
        self._line += lines.count(b"\n")
        self._next_line()
        return end

    def _step(self, data: bytes, position: int) -> int:
        """Process text and control sequences up to the end of the line or data. Return the new position."""
        size = len(data)
        while position < size:
            match = _TOKEN.match(data, position)
            if match is None:
                if _BEGUN.match(data, position) and size - position <= SEQUENCE_CAP:
                    self._rest = data[position:]
                    return size
                position += 1  # not a known escape sequence
                continue
            position = match.end()
            kind = match.lastgroup
            if self._return and match.group() != b"\n":
                self._overwrite()
            if kind == "text":
                self._write(match.group())
            elif kind == "control":
                if self._control(match.group()):
                    return position
            elif kind == "string":
                self._in_string = True
                return position
            elif kind == "escape":
                if match.group() in (b"\x1bc", b"\x1bD", b"\x1bE", b"\x1bM"):
                    self._leave()
            else:
                self._csi(match["args"], match["final"])
        return position

    def _skip_string(self, data: bytes, position: int) -> int:
        """Skip a control string up to its terminator or the end of the line, whichever comes first."""
        match = _STRING_END.search(data, position)
        if match is None:
            if data.endswith(b"\x1b") and position < len(data):
                self._rest = b"\x1b"
            return len(data)
        self._in_string = False
        return match.start() if match.group() == b"\n" else match.end()

    def _control(self, control: bytes) -> bool:
        """Process a control character. Return whether it was a line feed."""
        if control == b"\n":
            self._return = False
            if self._buffer:
                self._sink.on_line(bytes(self._buffer), self._line)
            self._next_line()
            return True
        if control == b"\r":
            self._return = True
        elif control == b"\x08" and self._column:
            self._glance()
            self._column -= 1
        return False

    def _next_line(self) -> None:
        self._line += 1
        self._buffer.clear()
        self._column = self._base = self._row = self._glances = 0
        self._dirty = False

    def _write(self, text: bytes) -> None:
        end = min(LINE_CAP, self._column + len(text))
        buffer = self._buffer
        if self._column > len(buffer):
            buffer.extend(b" " * (self._column - len(buffer)))
        buffer[self._column : end] = text[: end - self._column]
        self._column = end
        self._dirty = self._dirty or not text.isspace()

    def _overwrite(self) -> None:
        """Handle text after a carriage return, which overwrites the line."""
        self._return = False
        self._glance()
        self._column = self._base = 0

    def _glance(self) -> None:
        if self._dirty and self._glances < GLANCES:
            self._dirty = False
            self._glances += 1
            self._sink.on_glance(bytes(self._buffer[: min(self._column, GLANCE_CAP)]), self._line)

    def _leave(self) -> None:
        """Pass on the current line, because the cursor moves to another row."""
        self._return = False
        if self._buffer:
            self._sink.on_line(bytes(self._buffer), self._line)
            self._buffer.clear()
        self._column = self._base = self._row = 0
        self._dirty = False

    def _csi(self, args: bytes, final: bytes) -> None:
        if final == b"m" or args[:1] in (b"?", b"=", b">", b"<"):
            return
        numbers = [int(part) if bytes.isdigit(part) and len(part) < 5 else 0 for part in args.split(b";")]
        first = numbers[0] or 1
        if final in (b"H", b"f"):
            self._go(first, (numbers[1] if len(numbers) > 1 else 0) or 1)
        elif final == b"d":
            self._go(first, self._base + self._column + 1)
        elif final in (b"A", b"B", b"E", b"F", b"S", b"T", b"L", b"M"):
            self._leave()
        elif final == b"J":
            if numbers[0]:
                self._leave()
            else:
                self._erase_right()
        elif final == b"K":
            self._glance()
            if numbers[0] == 2:
                self._buffer.clear()
            elif numbers[0] == 0:
                self._erase_right()
        elif final in (b"G", b"`"):
            self._move(first - 1 - self._base)
        elif final == b"C":
            self._move(self._column + first)
        elif final == b"D":
            self._move(self._column - first)

    def _go(self, row: int, column: int) -> None:
        """Move the cursor to an absolute position. On the same row the line goes on, else a new line begins."""
        if row == self._row and self._base <= column - 1 < LINE_CAP:
            self._move(column - 1 - self._base)
            return
        self._leave()
        self._row, self._base = row, column - 1

    def _move(self, column: int) -> None:
        column = min(LINE_CAP, max(0, column))
        if column < self._column:
            self._glance()
        self._column = column

    def _erase_right(self) -> None:
        del self._buffer[self._column :]
