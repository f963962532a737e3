"""The keeper process, which runs a job's program (see `job`), and the starter from which it is forked (see
`jobstarter`). Its standard input is the socket to the engine."""

from __future__ import annotations

import contextlib
import gc
import os
import select
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

import msgspec

from plasmatui.base.files import write_atomic
from plasmatui.nix.job import CARD, LOG, RESULT, TIMES, Card, Ending, Request, identify, remove_all
from plasmatui.nix.jobstarter import STARTED
from plasmatui.nix.mask import Mask

LARGEST_LOG: Final = 32 << 20
"""Bytes of output that are written as they arrive. Of later output, only the last `KEPT_END` bytes are kept."""
KEPT_END: Final = 256 << 10
PATIENCE: Final = 10.0
"""Seconds between SIGTERM and SIGKILL."""
READS: Final = 16
LAST_READS: Final = 1024
"""Maximum number of pieces of output that are read before signals are checked, and after the program's end."""
IDLE: Final = 30.0
"""Seconds without a new job after which the starter ends."""
MISSING: Final = 127
"""Exit code for a program that could not be started, as in shells."""


class Log:
    """Output with the times at which it arrived, of limited size."""

    def __init__(
        self, directory: Path, largest: int = LARGEST_LOG, mask: Sequence[str] = (), hide: Sequence[bytes] = ()
    ) -> None:
        self._log = _private(directory / LOG)
        self._times = _private(directory / TIMES)
        self._largest = largest
        self._written = 0
        self._end = bytearray()
        self._left_out = 0
        self._mask = Mask(mask, hide)

    def add(self, data: bytes) -> None:
        self._take(self._mask.feed(data))

    def _take(self, data: bytes) -> None:
        room = max(0, self._largest - self._written)
        if room:
            self._write(data[:room])
        self._end += data[room:]
        excess = len(self._end) - KEPT_END
        if excess > 0:
            del self._end[:excess]
            self._left_out += excess

    def close(self) -> None:
        self._take(self._mask.finish())
        if self._left_out:
            self._write(f"\n[{self._left_out} bytes of output are omitted]\n".encode())
        if self._end:
            self._write(bytes(self._end))
        os.close(self._log)
        os.close(self._times)

    def _write(self, data: bytes) -> None:
        try:
            _write_all(self._log, data)
            _write_all(self._times, f"{self._written} {len(data)} {time.time():.3f}\n".encode())
        except OSError:
            # A full disk must not stop the program. Write nothing more, since later offsets would be wrong.
            self._largest = 0
            self._end.clear()
            return
        self._written += len(data)


def _private(path: Path) -> int:
    return os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)


def _write_all(handle: int, data: bytes) -> None:
    while data:
        data = data[os.write(handle, data) :]


def keep(
    directory: Path, argv: Sequence[str], remove: Sequence[str], open_log: Callable[[], Log], began: Callable[[], None]
) -> int:
    """Run the program to its end and return its exit code. Writes the job's files. Calls `began` once the job can be
    attached."""
    wake, waker = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
    signal.set_wakeup_fd(waker)
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGCHLD):
        signal.signal(number, lambda *_: None)
    log = open_log()
    card = Card(tuple(argv), time.time(), identify(os.getpid()), remove=tuple(remove))
    write_atomic(directory / CARD, msgspec.json.encode(card))
    began()
    try:
        program = subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            bufsize=0,
            process_group=0,
        )
    except OSError as error:
        log.add(f"{argv[0]} cannot be started: {error.strerror or error}\n".encode())
        return _finish(directory, log, remove, Ending(MISSING, ended=time.time()))
    with contextlib.suppress(OSError):  # it may have ended already
        card = msgspec.structs.replace(card, program=identify(program.pid))
        write_atomic(directory / CARD, msgspec.json.encode(card))
    terminated = _follow(program, log, wake)
    code = program.wait()
    ending = Ending(128 - code if code < 0 else code, ended=time.time(), terminated=terminated)
    return _finish(directory, log, remove, ending)


def _follow(program: subprocess.Popen[bytes], log: Log, wake: int) -> bool:
    """Copy output until the program has ended. Return whether it was asked to stop.

    Does not wait for the end of the output, because a background process may keep it open for ever.
    """
    assert program.stdout is not None
    output = program.stdout.fileno()
    os.set_blocking(output, False)
    watched = [output, wake]
    terminated, kill_at = False, 0.0
    while True:
        patience = max(0.0, kill_at - time.monotonic()) if kill_at else None
        ready, _, _ = select.select(watched, (), (), patience)
        ended = program.poll() is not None  # check before reading, so that the last output is not missed
        if output in watched and not _copy(output, log, LAST_READS if ended else READS):
            watched.remove(output)
        if ended:
            return terminated
        if wake in ready and any(number != signal.SIGCHLD for number in os.read(wake, 64)) and not terminated:
            terminated, kill_at = True, time.monotonic() + PATIENCE
            _signal(program, signal.SIGTERM)
        elif kill_at and time.monotonic() >= kill_at:
            kill_at = 0.0
            _signal(program, signal.SIGKILL)


def _copy(output: int, log: Log, reads: int) -> bool:
    """Copy available output, with a limited number of reads. Return False at the end of the output."""
    for _ in range(reads):
        try:
            data = os.read(output, 1 << 16)
        except BlockingIOError:
            return True
        if not data:
            return False
        log.add(data)
    return True


def _signal(program: subprocess.Popen[bytes], number: signal.Signals) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.killpg(program.pid, number)


def _finish(directory: Path, log: Log, remove: Sequence[str], ending: Ending) -> int:
    log.close()
    remove_all(remove)
    write_atomic(directory / RESULT, msgspec.json.encode(ending))
    return ending.code or 0


def _become_keeper(link: socket.socket) -> None:
    """Read a request, and run its job in a new session."""
    os.setsid()

    def began() -> None:
        with link:  # if the engine has given up, this raises, and the program is not started
            link.sendall(STARTED)

    try:
        request = msgspec.msgpack.decode(b"".join(iter(lambda: link.recv(1 << 16), b"")), type=Request)
        directory = Path(os.fsdecode(request.directory))
        argv, remove, mask = (list(map(os.fsdecode, each)) for each in (request.argv, request.remove, request.mask))
        if request.cwd:
            os.chdir(request.cwd)
        os.environb.clear()
        os.environb.update(request.env)
        keep(directory, argv, remove, lambda: Log(directory, request.largest or LARGEST_LOG, mask, request.hide), began)
    except (OSError, ValueError) as error:
        link.sendall(str(error).encode(errors="replace"))


def _reap(*_: object) -> None:
    with contextlib.suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass


def _fork_keepers(engine: socket.socket) -> None:
    """Fork a keeper for each socket that the engine sends, until it leaves or sends none for a while."""
    signal.signal(signal.SIGCHLD, _reap)
    gc.freeze()  # a collection in a keeper would copy the pages that it shares
    while select.select([engine], [], [], IDLE)[0] and (handles := socket.recv_fds(engine, 1, 1)[1]):
        with socket.socket(fileno=handles[0]) as link:
            if not os.fork():
                try:
                    engine.close()
                    _become_keeper(link)
                finally:
                    os._exit(0)


def main() -> None:
    """Leave a starter behind in a session of its own."""
    engine = socket.socket(fileno=os.dup(0))
    if os.fork():
        os._exit(0)
    os.setsid()
    nowhere = os.open(os.devnull, os.O_RDWR)
    for handle in (0, 1, 2):
        os.dup2(nowhere, handle)
    os.close(nowhere)
    _fork_keepers(engine)


if __name__ == "__main__":
    main()
