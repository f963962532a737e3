"""The driver `pyghmi`: IPMI with the login, packets and console of pyghmi, which has been used on real hardware for
years."""

from __future__ import annotations

import asyncio
import contextlib
import json
import math
from collections.abc import Callable
from typing import Any, Final

from plasmatui.base.launch import own_command
from plasmatui.bmc.controller import BmcError, BmcTarget, Console
from plasmatui.bmc.ipmi.requests import PORT, IpmiRequests
from plasmatui.bmc.ipmi.rmcp import ADMINISTRATOR, Reply
from plasmatui.bmc.ipmi.sol import QUEUE_LIMIT
from plasmatui.text import clean_line
from plasmatui.trace import traced

ANSWER_LIMIT: Final = 30.0
"""Seconds for a request, unless the inventory sets a longer `timeout`. pyghmi usually gives up before."""
CLOSE_LIMIT: Final = 3.0
_REFUSALS: Final = (
    ("bmc-auth", ("password", "unauthorized", "invalid role", "inactive session", "rakp2", "rakp4")),
    ("bmc-session-limit", ("insufficient resources",)),
    ("bmc-unreachable", ("timeout", "unreachable", "not known", "name resolution", "no longer connected")),
)
"""Error ids by the words in pyghmi's messages, which have no codes. The last match wins."""


class PyghmiController(IpmiRequests):
    """A `Controller` that talks to `pyghmi_worker`. After any failure the process is ended; the next call starts a new
    one."""

    def __init__(self, target: BmcTarget) -> None:
        super().__init__(target)
        self._lock = asyncio.Lock()
        self._process: asyncio.subprocess.Process | None = None
        self._reader: asyncio.Task[None] | None = None
        self._answers: asyncio.Queue[dict[str, Any]] = asyncio.Queue()
        self._asking: asyncio.Task[dict[str, Any]] | None = None
        self._console: _Console | None = None

    async def connect(self) -> None:
        await self._ask(None)

    async def command(
        self,
        netfn: int,
        command: int,
        data: bytes = b"",
        *,
        limit: float | None = None,
        lun: int = 0,
        bridge: dict[str, int] | None = None,
        repeat: float = math.inf,
    ) -> Reply:
        """Send one command, as `IpmiRequests.command` does. With `repeat` it is sent only once: pyghmi would repeat it
        for many seconds."""
        request = {"netfn": netfn, "command": command, "data": data.hex(), "lun": lun, "bridge": bridge}
        with traced.ipmi(self.target.node, netfn, command, data) as record:
            answer = await self._ask({"do": "command", **request, "retry": repeat == math.inf})
            reply = Reply(answer["code"], bytes.fromhex(answer["data"]))
            record.answered(reply.code, reply.data)
        return reply

    async def open_console(
        self, on_data: Callable[[bytes], None], on_down: Callable[[str, str], None], *, takeover: bool
    ) -> Console:
        if self._console is not None:
            await self._console.close()
        await self.connect()
        console = self._console = _Console(self, on_data, on_down)  # output may come before the answer
        try:
            refused = (await self._ask({"do": "open", "takeover": takeover})).get("refused")
        except BaseException:
            self._console = None
            raise
        if refused:
            self._console = None
            held = "another client" in refused or "session count" in refused
            raise self.error("sol-in-use" if held else "unsupported", f"refuses its console: {clean_line(refused)}")
        return console

    async def close(self) -> None:
        if self._asking is not None:
            self._asking.cancel()
            await asyncio.wait({self._asking})
        await self._end("closed: the session is ended")

    def write(self, data: bytes | None) -> None:
        """Send keystrokes, or a break for None."""
        stdin = self._process.stdin if self._process is not None else None
        if stdin is not None and stdin.transport.get_write_buffer_size() > QUEUE_LIMIT:
            raise self.error("rejected", "accepts input too slowly, so the last input was not sent")
        self._send({"do": "write", "data": None if data is None else data.hex()})

    async def close_console(self, console: _Console) -> None:
        if self._console is console:
            self._console = None
            with contextlib.suppress(BmcError):
                await self._ask({"do": "close"})

    async def _ask(self, request: dict[str, object] | None) -> dict[str, Any]:
        """Log in if needed, and return the answer. The exchange continues if the caller is cancelled, so that the next
        request does not get its answer."""
        async with self._lock:
            if self._asking is not None:
                await asyncio.wait({self._asking})
            asking = self._asking = asyncio.create_task(self._exchange(request), name=f"pyghmi {self.target.node}")
            asking.add_done_callback(lambda done: done.cancelled() or done.exception())
            await asyncio.wait({asking})
            if asking.cancelled():
                raise self.error("bmc-unreachable", "was not asked, because its session is being closed")
            return asking.result()

    async def _exchange(self, request: dict[str, object] | None) -> dict[str, Any]:
        if self._reader is None or self._reader.done():
            with traced.login("ipmi", self.target.node):
                await self._log_on()
        if request is None:
            return {}
        answer = await self._answer_to(request)
        if "error" in answer:
            why = f"did not answer pyghmi: {clean_line(answer['error'], 200)}"
            await self._end(why)
            raise self.error("bmc-reset", why)
        return answer

    async def _log_on(self) -> None:
        await self._end("lost its session")
        user, password, kg = await self._credentials()
        process = self._process = await asyncio.create_subprocess_exec(
            *own_command("plasmatui.bmc.ipmi.pyghmi_worker"),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.DEVNULL,
            start_new_session=True,
        )
        self._answers = asyncio.Queue()
        self._reader = asyncio.create_task(self._read(process), name=f"pyghmi output {self.target.node}")
        login = {"bmc": self.target.address, "port": self.target.port or PORT, "kg": kg.hex() if kg else ""}
        level = None if self._level == ADMINISTRATOR else self._level  # None: the highest that the user has
        answer = await self._answer_to(
            {"do": "login", **login, "userid": user.decode(), "password": password.decode(), "privlevel": level}
        )
        if "error" in answer:
            await self._end("")
            text = clean_line(answer["error"], 200)
            ids = [id_ for id_, words in _REFUSALS if any(word in text.lower() for word in words)]
            raise self.error(ids[-1] if ids else "unsupported", f"gives pyghmi no session: {text}")

    async def _answer_to(self, request: dict[str, object]) -> dict[str, Any]:
        self._send(request)
        try:
            async with asyncio.timeout(max(ANSWER_LIMIT, self.target.timeout)):
                return await self._answers.get()
        except TimeoutError:
            return {"error": "timeout"}

    def _send(self, request: dict[str, object]) -> None:
        if self._process is not None and self._process.stdin is not None:
            self._process.stdin.write(json.dumps(request).encode() + b"\n")

    async def _read(self, process: asyncio.subprocess.Process) -> None:
        assert process.stdout is not None
        try:
            async for line in process.stdout:
                message = json.loads(line)
                if "console" not in message:
                    self._answers.put_nowait(message)
                elif "ended" in message:
                    self._console_ended(f"closed its console: {clean_line(message['ended'], 200)}")
                elif self._console is not None:
                    self._console.on_data(bytes.fromhex(message["console"]))
        finally:
            self._answers.put_nowait({"error": "its process ended"})
            self._console_ended("lost its console: pyghmi's process ended")

    def _console_ended(self, why: str) -> None:
        console, self._console = self._console, None
        if console is not None:
            console.on_down("bmc-reset", self.error("", why).message)

    async def _end(self, why: str) -> None:
        """End the process, which logs out if it can."""
        process, self._process, reader, self._reader = self._process, None, self._reader, None
        if process is None or reader is None:
            return
        self._console_ended(why)
        assert process.stdin is not None
        process.stdin.close()
        try:
            await asyncio.wait({reader}, timeout=CLOSE_LIMIT)
        finally:
            if not reader.done():
                with contextlib.suppress(ProcessLookupError):
                    process.kill()
        await process.wait()
        await asyncio.wait({reader})


class _Console:
    note = ""

    def __init__(
        self, bmc: PyghmiController, on_data: Callable[[bytes], None], on_down: Callable[[str, str], None]
    ) -> None:
        self._bmc = bmc
        self.on_data, self.on_down = on_data, on_down

    def write(self, data: bytes) -> None:
        self._bmc.write(data)

    def send_break(self) -> None:
        self._bmc.write(None)

    async def close(self) -> None:
        await self._bmc.close_console(self)
