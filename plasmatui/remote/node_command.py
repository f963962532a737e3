"""Runs a user's command on a node in a systemd unit, where no lost connection can end it.

A directory in /run holds the command, its output and its exit status. Making it is the claim to start the command, so
that happens at most once in a boot. `command_scripts.py` has what runs on the node.
Sources: systemd-run(1), systemd.unit(5), systemd.kill(5).
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import Enum, auto
from typing import TYPE_CHECKING, Final, NamedTuple

from plasmatui.base import sent
from plasmatui.model.command import CommandError
from plasmatui.model.facts import BOOT_ID
from plasmatui.remote import command_scripts as scripts
from plasmatui.remote.batch import Guard, Question, Required, ask_batch, run_batch
from plasmatui.remote.command_scripts import FIRST_POSITION
from plasmatui.text import clean_line, decode

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

UNIT: Final = "plasmatui-run.service"
"""All commands have this name, so systemd never runs two at once."""

UNITS: Final = "plasmatui-run*"
"""Matches that unit, and the scope with the command's processes."""

TIMEOUT: Final = 60.0
NAMED_CHILDREN: Final = 5
MAX_LINE: Final = 32_000
"""Bytes after which a line without an end is passed on."""

_UNIT_STATE: Final = Question(("systemctl", "is-active", UNIT))
_ENDED: Final = (b"inactive", b"failed", b"unknown")


class State(Enum):
    NOT_STARTED = auto()
    RUNS = auto()
    """It runs, one of its children does, or more of its output waits to be read."""

    ENDED = auto()
    LOST = auto()
    """It was started, and has left no exit status: it was killed, or the node has restarted."""


class Child(NamedTuple):
    pid: int
    name: str


@dataclass(frozen=True)
class Output:
    """What a command has printed since the last reading.

    Attributes:
        unfinished: a line that has no end yet, such as a progress bar. The next reading has it again.
        missed: bytes before `lines` that the node no longer has.
        position: where the next reading continues.
    """

    lines: tuple[str, ...] = ()
    unfinished: str = ""
    missed: int = 0
    position: int = FIRST_POSITION


@dataclass(frozen=True)
class Reading:
    """The state and the new output of a command. `children`: the processes that remain after the command itself has
    ended with `status`. `is_cut`: the node could not store the end of the output."""

    state: State
    status: int = 0
    output: Output = Output()
    children: tuple[Child, ...] = ()
    is_cut: bool = False


def _output_of(printed: bytes, wanted: int, *, is_last: bool) -> Output:
    """Parse what `scripts.OUTPUT` has printed for the position `wanted`."""
    head, _, data = printed.partition(b"\n")
    if not re.fullmatch(rb"\d{1,20}", head):
        return Output(position=wanted)
    begin = int(head)
    if begin > wanted and (rest := data.partition(b"\n")[2]):  # a gap ends in the middle of a line
        begin, data = begin + len(data) - len(rest), rest
    unfinished = data.rpartition(b"\n")[2]
    if is_last or len(unfinished) > MAX_LINE:
        unfinished = b""
    whole = data[: len(data) - len(unfinished)]
    lines = decode(whole).removesuffix("\n").split("\n") if whole else ()
    return Output(tuple(lines), decode(unfinished), begin - wanted, begin + len(whole))


def children_of(printed: bytes) -> tuple[Child, ...]:
    found = re.findall(r"^(\d{1,9}) (.*)$", decode(printed), re.MULTILINE)
    return tuple(Child(int(pid), clean_line(name, 40)) for pid, name in found)


def name_children(children: tuple[Child, ...]) -> str:
    names = ", ".join(f"{each.name} (PID {each.pid})" for each in children[:NAMED_CHILDREN])
    return f"{names} and others" if len(children) > NAMED_CHILDREN else names


async def free_unit(host: Host) -> None:
    """Stop waiting for the children of an earlier command, so that another can start. Raises `CommandError`."""
    await ask_batch(host, (Required(("sh", "-c", scripts.FREE_UNIT, "free-unit", UNIT)),), limit=TIMEOUT)


async def require_root(host: Host) -> None:
    """Raise `CommandError` unless programs run as root on the node."""
    (uid,) = await ask_batch(host, (Required(("id", "-u")),), limit=TIMEOUT)
    if uid.out.strip() != b"0":
        text = f"{host.node}: --run needs root. Log in as root, or set `ssh.sudo` in the inventory"
        raise CommandError("sudo-refused", text)


@dataclass(frozen=True)
class NodeCommand:
    """The command of the operation with this `mark`, in the boot with this id."""

    mark: str
    boot_id: str

    @property
    def _directory(self) -> str:
        return f"/run/plasmatui-run-{self.mark}"

    async def start(self, host: Host, text: str) -> None:
        """Start it, unless it was started before or the node has restarted. Raises `CommandError`."""
        from plasmatui.remote.host import MARK  # monitoring imports this module, and must not load asyncssh with it

        directory = self._directory
        arrived, supervisor = f"{directory}.command", f"{directory}/supervisor"
        unit = (
            *(f"--unit={UNIT}", "--collect", "--quiet", "--no-ask-password"),
            "--property=RefuseManualStop=yes",  # needrestart restarts each unit that uses a replaced library
            "--property=IgnoreSIGPIPE=no",
        )
        # On NixOS, a unit's own PATH has none of the system's programs.
        systemd_run = ("sh", "-c", 'exec systemd-run "--setenv=PATH=$PATH" "$@"', "sh")
        programs = (
            Guard(("grep", "-qx", self.boot_id, BOOT_ID)),
            Guard(("mkdir", "-m", "700", directory)),
            Required(("mv", arrived, f"{directory}/command")),
            Required(("sh", "-c", 'printf %s "$2" >"$1"', "sh", supervisor, scripts.SUPERVISOR)),
            Required(("/bin/sh", "-c", scripts.SAVE_LOGIN, "save-login", directory, MARK)),
            Required((*systemd_run, *unit, "/bin/sh", supervisor, "supervise")),
        )
        sent.note(("systemd-run", f"--unit={UNIT}", "/bin/sh", "-c", text), host=host.node)
        with sent.listening(None):
            # As an argument, the text would grow fivefold with each level of quotes.
            await host.put(f"{text}\n".encode(), arrived, mode=0o600, limit=TIMEOUT)
            await run_batch(host, programs, limit=TIMEOUT)

    async def read(self, host: Host, position: int = FIRST_POSITION) -> Reading:
        """Return the command's state, and its output from `position` on. Raises `CommandError`."""
        directory = self._directory
        exists = ("sh", "-c", 'test -e "$1" && echo yes || echo no', "sh")
        programs = (
            Question(("cat", BOOT_ID)),
            Question((*exists, directory)),
            _UNIT_STATE,  # before the rest, which is complete when the unit ends
            ("cat", f"{directory}/status"),
            ("sh", "-c", scripts.CHILDREN, "command-children", directory, UNIT),
            ("sh", "-c", scripts.OUTPUT, "command-output", directory, str(position)),
            Question((*exists, f"{directory}/cut")),
        )
        boot, claim, unit, status, processes, printed, cut = await ask_batch(host, programs, limit=TIMEOUT)
        is_same_boot = boot.out.strip() == self.boot_id.encode()
        if is_same_boot and claim.out.strip() == b"no":
            return Reading(State.NOT_STARTED)
        children = children_of(processes.out)
        has_status = status.out.strip().isdigit()
        is_active = is_same_boot and unit.out.strip() not in _ENDED
        if is_active or children or len(printed.out) >= scripts.MAX_BYTES:
            state = State.RUNS
        else:
            state = State.ENDED if has_status else State.LOST
        output = _output_of(printed.out, position, is_last=state is not State.RUNS)
        return Reading(state, int(status.out) if has_status else 0, output, children, cut.out.strip() == b"yes")

    async def release(self, host: Host) -> None:
        """Let the command count as ended although its children keep running. Raises `CommandError`."""
        await ask_batch(host, (Required(("touch", f"{self._directory}/released")),), limit=TIMEOUT)
