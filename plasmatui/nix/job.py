"""Programs on this host that outlive the engine. They are started detached, and a later engine can attach to them.

A job is a private directory. A small process in its own session, the keeper (`jobkeeper`), runs the program and writes

- `job.json`: the job's processes (`Card`); written before the program is started, and again with the program's id;
- `log`: stdout and stderr of the program, unchanged; `times`: a line `OFFSET LENGTH UNIX-TIME` per piece;
- `result`: how it ended; written atomically.

The environment is passed on and never written. A process is identified by its id, its start time and the boot id of
this machine (proc_pid_stat(5), field 22), so that a later process with the same id is not mistaken for it.
"""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import os
import shutil
import signal
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec

from plasmatui.base import sent
from plasmatui.base.files import write_atomic
from plasmatui.base.pidfd import open_process
from plasmatui.decoding import prepare_decoding
from plasmatui.model.command import CommandError
from plasmatui.nix.jobscope import scope_commands
from plasmatui.nix.jobstarter import Starter, StarterGoneError

CARD: Final = "job.json"
LOG: Final = "log"
TIMES: Final = "times"
RESULT: Final = "result"
TICK: Final = 0.1
"""Seconds between two checks of a job's files."""
_PIECE: Final = 1 << 16
_SHARED: Final = Starter()
atexit.register(_SHARED.close)


class Process(msgspec.Struct, frozen=True):
    """Unique identity of a process: `start` in clock ticks since boot, `boot` the kernel's boot id."""

    pid: int
    start: int
    boot: str


class Card(msgspec.Struct, frozen=True):
    """Contents of `job.json`. `began`: Unix seconds. `remove`: paths to remove after the job's end."""

    argv: tuple[str, ...]
    began: float
    keeper: Process
    program: Process | None = None
    remove: tuple[str, ...] = ()


class Request(msgspec.Struct, frozen=True):
    """What a keeper is asked to do; see `start`. Texts are as the system has them, which need not be UTF-8."""

    directory: bytes
    argv: list[bytes]
    env: dict[bytes, bytes]
    cwd: bytes
    remove: list[bytes]
    mask: list[bytes]
    hide: list[bytes]
    largest: int


class Ending(msgspec.Struct, frozen=True):
    """How a job ended.

    Attributes:
        code: exit code, 128 + n for signal n; None if unknown.
        uncertain: it disappeared without a result (killed, machine rebooted), so its effect is not known.
        ended: Unix seconds; 0 if unknown.
        terminated: it was asked to stop.
    """

    code: int | None
    uncertain: bool = False
    ended: float = 0.0
    terminated: bool = False


prepare_decoding(Card, Ending)


class Chunk(msgspec.Struct, frozen=True):
    """A piece of output: its offset in the log, the time when it was written (Unix seconds), and its bytes."""

    offset: int
    wall: float
    data: bytes


def boot_id() -> str:
    return Path("/proc/sys/kernel/random/boot_id").read_text().strip()


def identify(pid: int) -> Process:
    """Return the process that has this id now. Raises OSError if there is none, or it is a zombie."""
    # The name may contain blanks and parentheses: count the fields from its end.
    fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
    if fields[0] in (b"Z", b"X"):
        raise ProcessLookupError(f"process {pid} has ended")
    return Process(pid, int(fields[19]), boot_id())


def is_alive(process: Process) -> bool:
    """Whether exactly this process still runs, and not a later one with the same id."""
    try:
        return identify(process.pid) == process
    except OSError:
        return False


class Job:
    """A job in a directory. It holds no open files, so it can be dropped and attached at any time, also several
    times."""

    def __init__(self, directory: Path, card: Card) -> None:
        self.directory = directory
        self.card = card

    @property
    def argv(self) -> tuple[str, ...]:
        return self.card.argv

    @classmethod
    def attach(cls, directory: Path) -> Job:
        """Return a job that was started earlier, by this process or another.

        Raises:
            CommandError: id "job-missing": no job was started there, or its `job.json` cannot be read.
        """
        try:
            return cls(directory, _read_card(directory))
        except (OSError, msgspec.DecodeError) as error:
            raise CommandError("job-missing", f"{directory} holds no job: {error}", lasting=True) from error

    def alive(self) -> bool:
        """Whether the job runs: its keeper, or a program whose keeper was killed."""
        if self.ending_written():
            return False
        self._look()
        return is_alive(self.card.keeper) or (self.card.program is not None and is_alive(self.card.program))

    def ending_written(self) -> bool:
        return (self.directory / RESULT).exists()

    def ending(self) -> Ending | None:
        """Return how the job ended, or None while it runs."""
        alive = self.alive()  # check first: it may write its result and end in between
        try:
            return msgspec.json.decode((self.directory / RESULT).read_bytes(), type=Ending)
        except (OSError, msgspec.DecodeError, ValueError, RecursionError):
            return None if alive else Ending(None, uncertain=True)

    async def wait(self) -> Ending:
        """Wait until the job ends, and remove the files in `remove`. Without a recorded result the ending is
        `uncertain`."""
        while (ending := self.ending()) is None:
            orphan = self.card.program is not None and not is_alive(self.card.keeper)
            await until_ended(self.card.program if orphan and self.card.program else self.card.keeper)
        if ending.uncertain:
            await asyncio.to_thread(remove_all, self.card.remove)
        return ending

    async def output(self, offset: int = 0) -> AsyncIterator[Chunk]:
        """Yield the output from an offset of the log on. Ends when the job has ended and everything was read."""
        times_at, pending, reached = 0, b"", offset
        while True:
            over = self.ending() is not None  # check before reading: later output is read in the next round
            news, times_at = await asyncio.to_thread(_read_from, self.directory / TIMES, times_at)
            lines = (pending + news).split(b"\n")
            pending = lines.pop()
            for line in lines:
                begin, length, wall = line.split()
                first, last = int(begin), int(begin) + int(length)
                if last > reached:
                    reached = max(first, reached)
                    data = await asyncio.to_thread(_read_part, self.directory / LOG, reached, last)
                    yield Chunk(reached, float(wall), data)
                    reached = last
            if news:
                continue
            if over:
                break
            await asyncio.sleep(TICK)
        rest, _ = await asyncio.to_thread(_read_from, self.directory / LOG, reached)
        if rest:  # its keeper was killed before it could write the time
            yield Chunk(reached, time.time(), rest)

    def terminate(self) -> None:
        """Ask the job to stop: its keeper sends SIGTERM to the program's process group, and SIGKILL ten seconds
        later.

        Returns at once; call `wait` for the end. Processes that the program started on a node may continue there.
        """
        self._look()
        if self.ending_written():
            return
        with contextlib.suppress(ProcessLookupError):
            if is_alive(self.card.keeper):
                os.kill(self.card.keeper.pid, signal.SIGTERM)
            elif self.card.program is not None and is_alive(self.card.program):
                os.killpg(self.card.program.pid, signal.SIGKILL)  # there is no keeper to do it later

    def tail(self, size: int = 1 << 18) -> bytes:
        """Return the end of the output, to explain how the job ended."""
        try:
            with (self.directory / LOG).open("rb") as file:
                file.seek(max(0, os.fstat(file.fileno()).st_size - size))
                return file.read(size)
        except FileNotFoundError:
            return b""

    def _look(self) -> None:
        if self.card.program is None:
            with contextlib.suppress(OSError, msgspec.DecodeError):
                self.card = _read_card(self.directory)


async def start(
    directory: Path,
    argv: Sequence[str],
    env: Mapping[str, str],
    *,
    cwd: Path | None = None,
    remove: Sequence[Path] = (),
    mask: Sequence[Path] = (),
    hide: Sequence[str] = (),
    largest: int = 0,
    light: bool = False,
) -> Job:
    """Start a program as a job.

    Args:
        directory: used by this job only; created with mode 0700.
        env: the whole environment of the program; not written anywhere.
        remove: files and trees to remove when the job ends, even if nothing is attached to it (secrets).
        mask: files whose contents are masked in the recorded output. hide: texts that are masked there.
        largest: bytes of output that are recorded besides its end; 0 for the keeper's limit.
        light: under systemd, it may share a scope with other such jobs, which is much quicker. A job that can exhaust
            the memory should not: systemd-oomd ends whole scopes.

    Raises:
        CommandError: ids "job-exists": the directory already contains a job; "job-failed": it did not start.
    """
    directory, cwd = directory.absolute(), cwd and cwd.absolute()  # noqa: ASYNC240 - it asks no disk
    sent.note(argv)
    request = Request(
        os.fsencode(directory),
        [os.fsencode(word) for word in argv],
        {os.fsencode(name): os.fsencode(value) for name, value in env.items()},
        os.fsencode(cwd or ""),
        [os.fsencode(path.absolute()) for path in remove],
        [os.fsencode(path.absolute()) for path in mask],
        os.fsencode("\n".join(hide)).splitlines(),
        largest,
    )
    try:
        return await asyncio.to_thread(_start, directory, msgspec.msgpack.encode(request), light=light)
    except (OSError, msgspec.DecodeError) as error:
        raise CommandError("job-failed", f"{argv[0]} could not be started in {directory}: {error}") from error


def _start(directory: Path, request: bytes, *, light: bool) -> Job:
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    if (directory / CARD).exists():
        raise CommandError("job-exists", f"{directory} holds a job already; attach to it", lasting=True)
    starter = _SHARED if light or not scope_commands() else Starter()
    try:
        starter.start(request)
    except StarterGoneError:
        # An idle starter may have ended just then. A keeper that has written no job.json has started no program.
        if not (directory / CARD).exists():
            starter.start(request)
    finally:
        if starter is not _SHARED:
            starter.close()
    return Job(directory, _read_card(directory))


def remove_all(paths: Sequence[str]) -> None:
    """Remove files and trees. Missing ones are ignored."""
    for path in paths:
        if os.path.isdir(path) and not os.path.islink(path):
            shutil.rmtree(path, ignore_errors=True)
        else:
            with contextlib.suppress(OSError):
                os.unlink(path)


async def until_ended(process: Process) -> None:
    """Wait until a process ends, without polling. If it no longer exists, wait a moment."""
    try:
        handle = open_process(process.pid)
    except OSError:
        await asyncio.sleep(TICK)
        return
    loop = asyncio.get_running_loop()
    ended = loop.create_future()
    try:
        if is_alive(process):  # check after opening: the handle is then this process's, not a later one's
            loop.add_reader(handle, ended.cancel)
            await asyncio.wait({ended})
        else:
            await asyncio.sleep(TICK)
    finally:
        loop.remove_reader(handle)
        os.close(handle)


def _read_card(directory: Path) -> Card:
    """Read `job.json`. Raises OSError, or msgspec.DecodeError if the content is not valid."""
    try:
        return msgspec.json.decode((directory / CARD).read_bytes(), type=Card)
    except (UnicodeDecodeError, RecursionError) as error:
        raise msgspec.DecodeError(str(error)) from error


def _read_from(path: Path, offset: int) -> tuple[bytes, int]:
    data = _read_part(path, offset, offset + _PIECE)
    return data, offset + len(data)


def _read_part(path: Path, begin: int, end: int) -> bytes:
    try:
        with path.open("rb") as file:
            file.seek(begin)
            return file.read(end - begin)
    except FileNotFoundError:
        return b""


write_whole = write_atomic  # released under this module
