"""Runs a user's command on a node in a systemd unit, where no lost connection can end it.

A directory in /run holds the command and its exit status. Making it is the claim to start the command, so that happens
at most once in a boot. The command is read from a file, because systemd would expand `$` in its own command line.
Sources: systemd-run(1), systemd.unit(5), systemd.kill(5), journalctl(1).
"""

from __future__ import annotations

import contextlib
from dataclasses import dataclass
from enum import Enum, auto
from typing import TYPE_CHECKING, Final

import msgspec

from plasmatui.model.command import CommandError
from plasmatui.model.facts import BOOT_ID
from plasmatui.remote.batch import Guard, Question, Required, ask_batch, run_batch

if TYPE_CHECKING:
    from plasmatui.remote.host import Host

UNIT: Final = "plasmatui-run.service"
"""All commands have this name, so systemd never runs two at once."""

TIMEOUT: Final = 60.0
MAX_BYTES: Final = 2_000_000
"""Bytes of the journal that one reading returns. The next reading goes on from there."""

_UNIT_STATE: Final = Question(("systemctl", "is-active", UNIT))
_ENDED: Final = (b"inactive", b"failed", b"unknown")


class State(Enum):
    NOT_STARTED = auto()
    RUNS = auto()
    """It runs, or more of its output waits to be read."""

    ENDED = auto()
    LOST = auto()
    """It was started, and has left no exit status: it was killed, or the node has restarted."""


@dataclass(frozen=True)
class Reading:
    """`lines`: what the command has printed since the last reading. `cursor`: where the next one goes on."""

    state: State
    status: int = 0
    lines: tuple[str, ...] = ()
    cursor: str = ""


class _Entry(msgspec.Struct):
    """An entry of `journalctl --output=json`. A message that is not printable text comes as its bytes."""

    cursor: str = msgspec.field(name="__CURSOR")
    message: str | list[int] | None = msgspec.field(name="MESSAGE", default=None)

    @property
    def text(self) -> str:
        return bytes(self.message).decode(errors="replace") if isinstance(self.message, list) else self.message or ""


def _entries(output: bytes) -> list[_Entry]:
    found = []
    for line in output.splitlines():
        with contextlib.suppress(msgspec.DecodeError):  # the last line may be cut
            found.append(msgspec.json.decode(line, type=_Entry))
    return found


async def require_root(host: Host) -> None:
    """Raise `CommandError` unless programs run as root on the node."""
    (uid,) = await ask_batch(host, (Required(("id", "-u")),), limit=TIMEOUT)
    if uid.out.strip() != b"0":
        text = f"{host.node}: --run needs root. Log in as root, or set `ssh.sudo` in the inventory"
        raise CommandError("sudo-refused", text)


async def is_any_running(host: Host) -> bool:
    """Raises `CommandError`."""
    (unit,) = await ask_batch(host, (_UNIT_STATE,), limit=TIMEOUT)
    return unit.out.strip() not in _ENDED


@dataclass(frozen=True)
class NodeCommand:
    """The command of the operation with this `mark`, in the boot with this id."""

    mark: str
    boot_id: str

    @property
    def name(self) -> str:
        """Its identifier in the node's journal."""
        return f"plasmatui-run-{self.mark}"

    @property
    def _directory(self) -> str:
        return f"/run/{self.name}"

    async def start(self, host: Host, text: str) -> None:
        """Start it, unless it was started before or the node has restarted. Raises `CommandError`."""
        command, script, status = (f"{self._directory}/{name}" for name in ("command", "script", "status"))
        write = ("sh", "-c", 'printf "%s\\n" "$2" >"$1"', "sh")
        unit = (
            *(
                f"--unit={UNIT}",
                "--collect",
                "--quiet",
                "--no-ask-password",
                f"--property=SyslogIdentifier={self.name}",
            ),
            "--property=User=root",  # this sets HOME
            "--property=RefuseManualStop=yes",  # needrestart restarts each unit that uses a replaced library
            "--property=KillMode=process",  # a vendor's tool may leave a child to write the firmware
        )
        programs = (
            Guard(("grep", "-qx", self.boot_id, BOOT_ID)),
            Guard(("mkdir", "-m", "700", self._directory)),
            Required((*write, command, text)),
            Required((*write, script, f"/bin/sh {command}; echo $? >{status}")),
            # On NixOS, a unit's own PATH has none of the system's programs.
            Required(("sh", "-c", 'exec systemd-run "--setenv=PATH=$PATH" "$@"', "sh", *unit, "/bin/sh", script)),
        )
        await run_batch(host, programs, limit=TIMEOUT)

    async def read(self, host: Host, cursor: str = "") -> Reading:
        """Raises `CommandError`."""
        options = ["--output=json", "--output-fields=MESSAGE", "--all", "--quiet", f"--identifier={self.name}"]
        if cursor:
            options.append(f"--after-cursor={cursor}")
        programs = (
            Question(("cat", BOOT_ID)),
            Question(("sh", "-c", 'test -d "$1" && echo yes || echo no', "sh", self._directory)),
            _UNIT_STATE,  # before the status, which is written before the unit ends
            ("cat", f"{self._directory}/status"),
            ("sh", "-c", f'journalctl --sync; journalctl "$@" | head -c {MAX_BYTES}', "sh", *options),
        )
        boot, claim, unit, status, journal = await ask_batch(host, programs, limit=TIMEOUT)
        entries = _entries(journal.out)
        lines = tuple(entry.text for entry in entries)
        cursor = entries[-1].cursor if entries else cursor
        is_same_boot = boot.out.strip() == self.boot_id.encode()
        if is_same_boot and claim.out.strip() == b"no":
            return Reading(State.NOT_STARTED)
        if len(journal.out) >= MAX_BYTES and entries:
            return Reading(State.RUNS, 0, lines, cursor)
        if status.out.strip().isdigit():
            return Reading(State.ENDED, int(status.out), lines, cursor)
        runs = is_same_boot and unit.out.strip() not in _ENDED
        return Reading(State.RUNS if runs else State.LOST, 0, lines, cursor)
