"""Consoles behind an SSH login to a BMC, whose own command line opens them, or to a terminal server."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Final, Protocol

from plasmatui.bmc.controller import BmcError, Console
from plasmatui.bmc.credentials import secret_of
from plasmatui.bmc.lines.stream import Stream
from plasmatui.inventory.inventory import BmcConsole
from plasmatui.model.command import CommandError
from plasmatui.text import clean_line
from plasmatui.trace import private

PROMPT_LIMIT: Final = 8.0
"""Seconds to wait for a prompt after the login. Without a prompt, the login is the console itself."""
STARTED: Final = 2.0
"""Seconds after a command during which a prompt means that the command failed. Some BMCs print nothing on success."""
FALLEN: Final = 1.0
"""Seconds without output after a prompt, after which the BMC counts as having left the console."""
_TYPING: Final = 0.005
"""Seconds between two characters: some command lines lose faster input."""
_ANY_PROMPT: Final = re.compile(rb"[>#$%:\]] ?\Z")
_SHELL_PROMPT: Final = re.compile(rb"[>#$%] ?\Z")
LOGIN_IS_CONSOLE: Final = ("none",)
"""Value of `enter` for a login that is the console, whatever it prints first."""
_OPENBMC_CONSOLE_PORT: Final = 2200
_TYPED: Final = 4
"""Number of typed keys to remember, to recognise those that leave a console."""


class Shell(Protocol):
    """An interactive login."""

    def write(self, data: bytes) -> None: ...

    def send_break(self) -> None: ...

    async def close(self) -> None: ...


Connect = Callable[[str, Callable[[bytes], None], Callable[[str], None]], Awaitable[Shell]]
"""Logs in with a password ("" for none). The first callback receives the bytes, the second why it ended. Raises
`CommandError`."""


@dataclass(frozen=True)
class _CommandLine:
    """A BMC's command line, recognised by its prompt. No operating system has this prompt, so nothing is typed into
    a machine.

    Attributes:
        starts: sequences of commands that open the console; if one fails, the next is tried.
        leaves: keys that leave the console. Input after them would be commands to the BMC, so the last key is
            dropped.
        frees: command that ends another client's session.
    """

    prompt: re.Pattern[bytes]
    starts: tuple[tuple[str, ...], ...]
    leaves: tuple[bytes, ...]
    frees: str = ""


def _at_start(prompt: bytes) -> re.Pattern[bytes]:
    return re.compile(rb"(?:\A|[\r\n])" + re.escape(prompt) + rb"\s*\Z")


_COMMAND_LINES: Final = (
    _CommandLine(_at_start(b"racadm>>"), (("connect com2",), ("console com2",)), (b"\x1c",)),
    _CommandLine(_at_start(b"/admin1->"), (("console com2",), ("connect com2",)), (b"\x1c",)),
    _CommandLine(_at_start(b"hpiLO->"), (("vsp",),), (b"\x1b(",), "stop /system1/oemhp_vsp1"),
    _CommandLine(_at_start(b"</>hpiLO->"), (("vsp",),), (b"\x1b(",), "stop /system1/oemhp_vsp1"),
    _CommandLine(_at_start(b"system>"), (("console 1",), ("console start",)), (b"\x1b(",), "console kill 1"),
    _CommandLine(_at_start(b"->"), (("cd system1/sol1", "start"),), (b"\r\x1bT", b"\r\x1bt")),
)


class ShellLine:
    def __init__(self, node: str, console: BmcConsole, connect: Connect) -> None:
        self._where = f"{node}: console ssh {console.username}@{console.address}:{console.port}"
        self._node = node
        self._console = console
        self._connect = connect

    async def ready(self, waits: Callable[[str], None]) -> None:
        """Return at once: only the login can say whether the console is available."""

    async def open(
        self, on_data: Callable[[bytes], None], on_down: Callable[[str, str], None], *, takeover: bool
    ) -> Console:
        given = self._console.password
        password = await secret_of(given, f"{self._where} was not asked") if given.given else ""
        opened = _ShellConsole(Stream(self._where, on_data, on_down), self._console.host_key is False, self._node)
        try:
            opened.shell = await self._connect(password, opened.received, opened.stream.ended)
            enter = self._console.enter or (LOGIN_IS_CONSOLE if self._console.port == _OPENBMC_CONSOLE_PORT else ())
            await opened.start(enter, takeover=takeover)
        except CommandError as error:
            await opened.close()
            raise BmcError("console-silent", f"{self._where}: {error.message}") from error
        except BaseException:
            await opened.close()
            raise
        return opened


class _ShellConsole:
    def __init__(self, stream: Stream, unverified: bool, node: str) -> None:
        self._own_prompt = re.compile(rb"@" + re.escape(node.encode()) + rb"[: \]]")  # of the machine's shell
        self.stream = stream
        self.shell: Shell | None = None
        self.note = "the host key is not verified" if unverified else ""
        self._said = b""  # output of the command line, until the console is open
        self._heard = asyncio.Event()
        self._prompts: set[bytes] = set()
        self._leaves: tuple[bytes, ...] = ()
        self._started = False
        self._typed = b""
        self._fallen: asyncio.TimerHandle | None = None

    # --- until it is open --------------------------------------------------------------------------------------------

    async def start(self, enter: tuple[str, ...], *, takeover: bool) -> None:
        """Type the commands that open the console.

        Raises:
            BmcError: the BMC refuses, or shows a command line that is not known.
        """
        if enter != LOGIN_IS_CONSOLE:
            await self._leave_command_line(enter, takeover)
        await self.stream.settle()
        self._started = True
        said, self._said = self._said, b""
        self.stream.received(said)

    async def _leave_command_line(self, enter: tuple[str, ...], takeover: bool) -> None:
        patterns = (_ANY_PROMPT,) if enter else tuple(each.prompt for each in _COMMAND_LINES)
        await self._prompt(PROMPT_LIMIT, patterns)
        known = next((each for each in _COMMAND_LINES if each.prompt.search(self._said)), None)
        foreign = _SHELL_PROMPT.search(self._said) and not self._own_prompt.search(_last_line(self._said))
        if known is None and not enter and foreign:
            # What a user types for the machine, such as `reboot`, would go to the BMC.
            prompt = clean_line(_last_line(self._said).decode(errors="replace"), 60)
            raise BmcError(
                "console-silent",
                f"{self.stream.where}: shows the prompt {prompt!r}, which may be the BMC's own shell. For OpenBMC, "
                "set `port: 2200`. Otherwise set `enter: COMMAND` to open the console from that shell, or `enter: "
                "none` if this is already the console",
            )
        starts = (enter,) if enter else known.starts if known else ()
        if known is not None:
            patterns, self._leaves = (known.prompt,), known.leaves
            if known.frees and takeover:
                await self._enter(known.frees, patterns)
        refusals = []
        for commands in starts:
            for command in commands[:-1]:
                await self._enter(command, patterns)
            # The machine's output may also end like a prompt: only a prompt that was seen before means a failure.
            seen = tuple(re.compile(rb"(?:\A|[\r\n])\s*" + re.escape(prompt) + rb"\s*\Z") for prompt in self._prompts)
            refusal = await self._enter(commands[-1], seen, STARTED)
            if not refusal:
                break
            refusals.append(refusal)
        if starts and len(refusals) == len(starts):
            held = next((each for each in refusals if re.search(r"\bin use\b", each)), "")
            where, why = f"{self.stream.where}: ", held or refusals[0]
            message = private.quote(where, why) if enter else where + why  # it quotes the user's shell line
            raise BmcError("sol-in-use" if held else "console-silent", message)

    async def _enter(self, command: str, prompts: tuple[re.Pattern[bytes], ...], limit: float = PROMPT_LIMIT) -> str:
        """Type a command. Return its output up to the next prompt, or "" if no prompt came in time."""
        self._said = b""
        for byte in f"{command}\r".encode():
            self._write(bytes([byte]))
            await asyncio.sleep(_TYPING)
        if not await self._prompt(limit, prompts):
            return ""
        lines = self._said.decode(errors="replace").splitlines()[1:-1]  # without its echo and the prompt
        return f"{command}: {clean_line(' '.join(lines), 200).strip() or 'it did not open'}"

    async def _prompt(self, limit: float, prompts: tuple[re.Pattern[bytes], ...]) -> bool:
        """Whether one of the prompts appeared in time."""
        try:
            async with asyncio.timeout(limit):
                while not any(prompt.search(self._said) for prompt in prompts):
                    self._heard.clear()
                    await self._heard.wait()
        except TimeoutError:
            return False
        self._prompts.add(_last_line(self._said))
        return True

    # --- while it is open --------------------------------------------------------------------------------------------

    def received(self, data: bytes) -> None:
        if not self._started:
            self._said = (self._said + data)[-65536:]
            self._heard.set()
            return
        self.stream.received(data)
        self._said = (self._said + data)[-200:]
        if self._fallen is not None:
            self._fallen.cancel()
            self._fallen = None
        if _last_line(self._said) in self._prompts:
            self._fallen = asyncio.get_running_loop().call_later(FALLEN, self._left)

    def _left(self) -> None:
        """Report the console as ended, because the BMC's prompt is back: further input would be commands to the BMC."""
        self.stream.ended("returned to the BMC's command line")

    def write(self, data: bytes) -> None:
        if self.stream.over:
            return
        passed = bytearray()
        for byte in data:
            typed = self._typed + bytes([byte])
            if not typed.endswith(self._leaves):
                self._typed = typed[-_TYPED:]
                passed.append(byte)
        self._write(bytes(passed))

    def _write(self, data: bytes) -> None:
        if self.shell is not None:
            self.shell.write(data)

    def send_break(self) -> None:
        if self.shell is not None:
            self.shell.send_break()

    async def close(self) -> None:
        self.stream.over = True
        if self._fallen is not None:
            self._fallen.cancel()
        if self.shell is not None:
            await self.shell.close()


def _last_line(said: bytes) -> bytes:
    return re.split(rb"[\r\n]", said)[-1].strip()
