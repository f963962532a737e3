"""Runs the site's own programs, such as kubectl, with the site's own login: on this host, or over SSH on a node."""

from __future__ import annotations

import asyncio
import re
import shlex
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Final, TypeVar

import msgspec

from plasmatui.base import sent_commands
from plasmatui.base.proxies import direct_environment
from plasmatui.inventory.inventory import Inventory, Service
from plasmatui.model.command import CommandError, Completed, shown
from plasmatui.nix.local_programs import run_local
from plasmatui.nix.tools import tool_path
from plasmatui.text import clean_line, last_lines
from plasmatui.trace import private, unexpected_answers
from plasmatui.workloads.workload import Unreadable, WorkloadError

if TYPE_CHECKING:
    from plasmatui.remote.hosts import Hosts

T = TypeVar("T")

TIMEOUT: Final = 25.0
"""Seconds for one call. `health` waits 30."""

MAX_BYTES: Final = 256 * 1024 * 1024
"""Of one answer. Kubernetes supports 5000 nodes, and describes each in about 15 KB."""

AT_ONCE: Final = 6
"""Programs of one cluster that run at the same time. kubectl and ceph take 50 MB each."""

_GO: Final = {"GOMAXPROCS": "1", "GOGC": "800"}
"""Defaults for kubectl, which spends a fifth of a short call on idle threads and on collecting garbage."""

_MAX_ERRORS: Final = 16 * 1024
_NOT_FOUND: Final = 127  # of a shell and of env

_NO_NUMBER: Final = re.compile(rb'("[^"\\]*(?:\\.[^"\\]*)*"?)|-?\b(?:inf|nan)\b')
"""A string, or what C prints for a float that JSON has no form for. Ceph 18.2 before 18.2.5 does, in `osd dump`."""

_REFUSED: Final = re.compile(
    r"must be logged in|provide credentials|\(Forbidden\)|x509:|error loading config|no such file or directory"
    r"|context .* does not exist|localhost:8080|Please enter Username"  # kubectl
    r"|Invalid user id|Access/permission denied|Invalid authentication credential|Munge encode failed"
    r"|Unable to process configuration|Could not establish a configuration source"  # Slurm
    r"|RADOS permission|EACCES|unable to find a keyring|conf_read_file",  # Ceph
    re.IGNORECASE,
)
"""How the programs say that they have no login, or one that is refused."""


class Programs:
    """The programs of one workload.

    Args:
        login: what to do about a refused login.
    """

    def __init__(self, inventory: Inventory, service: Service, hosts: Callable[[], Hosts], login: str) -> None:
        self._service = service
        self._path = tool_path(inventory)
        self._hosts = hosts
        self._login = login
        self._via = list(service.workload.ssh)
        self._slots = asyncio.Semaphore(AT_ONCE)

    def shown(self, *argv: str) -> str:
        """Return a call as a plan shows it."""
        via = ("ssh", self._service.workload.ssh[0]) if self._via else ()
        parts = (shlex.join(via), private.command(self._service.workload.wrapper), shlex.join(argv))
        return " ".join(filter(None, parts))

    async def output(self, *argv: str) -> bytes:
        """Return the output of a program that must succeed. Raises `WorkloadError`."""
        asked = self._via[:1]
        done = await self.run(*argv)
        if done.status != 0 and len(self._via) > 1:  # the server on that node may be the one that was stopped
            self._try_last(asked[0])
            done = await self.run(*argv)
        if done.status != 0:
            raise self.failure(argv, done)
        return done.out

    async def json(self, form: type[T], *argv: str) -> T:
        """Same as `output`, for JSON of a known form."""
        data = await self.output(*argv)
        try:
            return _decode(data, form)
        except (msgspec.MsgspecError, UnicodeError, RecursionError) as error:
            raise self.not_understood(argv, str(error)) from None

    async def run(self, *argv: str, stdin: bytes = b"") -> Completed:
        """Run a program, whatever its exit status. It may be run twice if a connection breaks.

        Raises:
            WorkloadError: it is missing, cannot be reached, timed out, or its answer is too long.
        """
        whole = (*self._service.workload.wrapper, *argv)
        private.command(self._service.workload.wrapper)  # the trace and errors quote the whole call
        async with self._slots:
            done = await (self._over_ssh(whole, stdin) if self._via else self._here(whole, stdin))
        if done.status == _NOT_FOUND:
            raise self._missing(argv[0])
        if done.left_out:
            raise self.not_understood(argv, f"it is longer than {MAX_BYTES >> 20} MiB")
        return done

    def failure(self, argv: Sequence[str], done: Completed) -> WorkloadError:
        """Return the error for a program that failed."""
        lines = last_lines(done.err or done.out, 5)
        text = f"{self._service.name}: {argv[0]} failed on {self._where}: {lines[-1] if lines else done.status}"
        if any(_REFUSED.search(line) for line in lines):
            return WorkloadError(text, self._login, lasting=True, evidence=lines)
        return WorkloadError(text, f"Try it by hand: `{self.shown(*argv)}`.", evidence=lines)

    def not_understood(self, argv: Sequence[str], why: str) -> WorkloadError:
        """Return the error for an answer of an unknown form."""
        text = f"{self._service.name}: the answer of {shown(argv)} is not understood: {clean_line(why, 160)}"
        report = unexpected_answers.how_to_report(next(iter(self._via), ""))
        return WorkloadError(text, f"Try it by hand: `{self.shown(*argv)}`. {report}.", lasting=True)

    @property
    def _where(self) -> str:
        return self._via[0] if self._via else "this host"

    def _missing(self, program: str) -> WorkloadError:
        key = f"services.{self._service.name}"
        remedy = (
            f"Install the program there. Or list nodes that have it in `{key}.ssh`, or set `{key}.wrapper` to a "
            "command that starts it."
        )
        return WorkloadError(f"{self._service.name}: {program} is not found on {self._where}", remedy, lasting=True)

    async def _here(self, argv: Sequence[str], stdin: bytes) -> Completed:
        errors, env = bytearray(), {**_GO, **direct_environment(), "PATH": self._path}

        def take(data: bytes) -> None:
            errors.extend(data)
            del errors[:-_MAX_ERRORS]

        sent_commands.note(argv)
        try:
            async with asyncio.timeout(TIMEOUT):
                ran = await run_local(argv, env, take, stdin=stdin, max_output_bytes=MAX_BYTES + 1)
        except TimeoutError:
            text = f"{self._service.name}: {shown(argv)} timed out after {TIMEOUT:g} s"
            raise WorkloadError(text, "Check that the cluster's servers are running and reachable.") from None
        except CommandError:
            raise self._missing(argv[0]) from None
        return Completed(ran.code, ran.out, bytes(errors), int(len(ran.out) > MAX_BYTES))

    async def _over_ssh(self, argv: Sequence[str], stdin: bytes) -> Completed:
        """Run it on the first node that answers."""
        errors: list[CommandError] = []
        for node in self._via[:3]:
            try:
                return await self._hosts().system(node).run(argv, timeout=TIMEOUT, input=stdin, most=MAX_BYTES)
            except CommandError as error:
                errors.append(error)
                self._try_last(node)
        remedy = f"List nodes that can be reached in `services.{self._service.name}.ssh`."
        lasting = len(errors) == len(self._via) and all(error.lasting for error in errors)
        raise WorkloadError(f"{self._service.name}: {errors[0].message}", remedy, lasting=lasting)

    def _try_last(self, node: str) -> None:
        self._via.remove(node)
        self._via.append(node)


def _decode(data: bytes, form: type[T]) -> T:
    try:
        return msgspec.json.decode(data, type=form)
    except msgspec.DecodeError:
        return msgspec.json.decode(_NO_NUMBER.sub(lambda found: found[1] or b"null", data), type=form)


def member(data: msgspec.Raw, form: type[T]) -> T | Unreadable:
    """Decode one item of a list on its own, so that an odd field costs only that item."""
    try:
        return msgspec.json.decode(data, type=form)
    except (msgspec.MsgspecError, UnicodeError) as error:
        return Unreadable(str(error))
