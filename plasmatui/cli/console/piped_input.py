"""The standard input of a command on a set of nodes.

We cannot know whom it is meant for. In `echo new | plasmatui ssh ...` it is the command's, and inside a `while read`
loop it is the rest of the loop's list. So it is copied, and stays where it is for the next reader.
"""

from __future__ import annotations

import contextlib
import ctypes
import fcntl
import os
import select
import socket
import stat
import sys
import termios
from typing import Final

from plasmatui import units
from plasmatui.cli.failure import USAGE, Failure
from plasmatui.model.protocol import MAX_COMMAND_INPUT

LEFT_IN_PIPE: Final = 64 * 1024
"""Bytes that can stay in a pipe. Longer input is taken out of it, because its writer could not finish otherwise."""

_PIPE_SIZE: Final = 4 * LEFT_IN_PIPE  # a pipe consists of pages, and a writer need not fill them


class PipedInput:
    """The input at a file descriptor. Nothing here waits.

    Attributes:
        taken: what was taken out of a pipe, so that no later reader gets it.
    """

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self.taken = bytearray()

    def whole(self) -> bytes | None:
        """Return the input, or None while its writer has not finished. A terminal gives no input.

        Raises:
            Failure: it is too long.
        """
        if not self._is_redirected():
            return b""
        mode = os.fstat(self._descriptor).st_mode
        if stat.S_ISREG(mode):
            return self._copy_file()
        if stat.S_ISFIFO(mode) or stat.S_ISSOCK(mode):
            return self._copy_stream(is_pipe=stat.S_ISFIFO(mode))
        return self._take()

    def has_begun(self) -> bool:
        """Whether a writer that has not finished has written something."""
        return bool(self.taken or self._waiting_bytes())

    def _is_redirected(self) -> bool:
        if os.isatty(self._descriptor):
            return False
        # nohup(1) replaces the terminal by a file that cannot be read.
        return fcntl.fcntl(self._descriptor, fcntl.F_GETFL) & os.O_ACCMODE != os.O_WRONLY

    def _copy_file(self) -> bytes:
        start = os.lseek(self._descriptor, 0, os.SEEK_CUR)
        data = b""
        while piece := os.pread(self._descriptor, MAX_COMMAND_INPUT, start + len(data)):
            data += piece
            _check_size(len(data))
        return data

    def _copy_stream(self, *, is_pipe: bool) -> bytes | None:
        has_ended = self._signals(select.POLLRDHUP)  # asked first, so that nothing arrives after the count
        size = self._waiting_bytes()
        if self.taken or size > LEFT_IN_PIPE:
            return self._take()
        if not has_ended:
            if is_pipe:
                _enlarge(self._descriptor)
            return None
        if size == 0:
            return b""
        data = _peek_pipe(self._descriptor, size) if is_pipe else _peek_socket(self._descriptor, size)
        return data if len(data) == size else self._take()

    def _take(self) -> bytes | None:
        while self._signals(select.POLLIN):
            piece = os.read(self._descriptor, _PIPE_SIZE)
            if not piece:
                return bytes(self.taken)
            self.taken += piece
            _check_size(len(self.taken))
        return None

    def _signals(self, event: int) -> bool:
        """Whether poll(2) reports this event, or that the writer has gone."""
        poll = select.poll()
        poll.register(self._descriptor, event)
        return bool(poll.poll(0))

    def _waiting_bytes(self) -> int:
        try:
            return int.from_bytes(fcntl.ioctl(self._descriptor, termios.FIONREAD, bytes(4)), sys.byteorder)
        except OSError:  # a device
            return 0


def _check_size(size: int) -> None:
    if size > MAX_COMMAND_INPUT:
        raise Failure(
            USAGE,
            f"the input has more than {units.size(MAX_COMMAND_INPUT)}, which is the limit for a command on a set",
            "`plasmatui ssh NODE COMMAND` passes any amount to one node. If the command needs no input, add </dev/null",
        )


def _enlarge(pipe: int) -> None:
    with contextlib.suppress(OSError):  # the user's pipes have reached their limit, pipe(7)
        fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, _PIPE_SIZE)


def _peek_pipe(pipe: int, size: int) -> bytes:
    """Return the content of a pipe without removing it, by tee(2). The result is shorter if that fails."""
    reader, writer = os.pipe()
    try:
        _enlarge(writer)
        copied = ctypes.CDLL(None).tee(pipe, writer, ctypes.c_size_t(size), os.SPLICE_F_NONBLOCK)
        return os.read(reader, size) if copied > 0 else b""
    finally:
        os.close(reader)
        os.close(writer)


def _peek_socket(descriptor: int, size: int) -> bytes:
    """The pipes of ksh and of Node.js are sockets."""
    with socket.socket(fileno=os.dup(descriptor)) as connection:
        return connection.recv(size, socket.MSG_PEEK | socket.MSG_DONTWAIT)
