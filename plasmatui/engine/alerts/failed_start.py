"""Alert the hook `notify` that the engine cannot start. The inventory may be the cause, so a file keeps the hook."""

from __future__ import annotations

import asyncio
import logging
import os
import socket
import time

import msgspec
from msgspec.structs import replace

from plasmatui.base import process
from plasmatui.base.files import write_atomic
from plasmatui.decoding import prepare_decoding
from plasmatui.inventory.inventory import Inventory
from plasmatui.paths import EnginePaths
from plasmatui.report.alert_message import MAX_EVIDENCE_LINES, format_alert_message

log = logging.getLogger(__name__)


class _StoredHook(msgspec.Struct, frozen=True):
    """The hook `notify` as the file stores it. `told`: it was alerted that the engine does not run."""

    cluster: str
    command: tuple[str, ...]
    timeout: float
    told: bool = False


prepare_decoding(_StoredHook)


class FailedStartHook:
    """The hook of the last inventory with which an engine ran."""

    def __init__(self, paths: EnginePaths) -> None:
        self._path = paths.state / "notify.json"

    def save_hook(self, inventory: Inventory) -> bool:
        """Store the hook of a running engine. Return whether a failed start has raised an alert, so that its end needs
        one too."""
        before = self._read()
        command = inventory.hooks.get("notify")
        hook = None if command is None else _StoredHook(inventory.cluster, tuple(command.command), command.limit)
        if hook != before:
            self._write(hook)
        return before is not None and before.told

    async def notify_failed_start(self, reason: str) -> None:
        """Send one message, however often systemd tries again. If the hook fails, the next start repeats it."""
        hook = await asyncio.to_thread(self._read)
        if hook is None or hook.told:
            return
        lines = [
            "",
            "PROBLEM engine: cannot start",
            f"  No node is monitored, because the engine on {socket.gethostname()} cannot start.",
            *(f"  {line}" for line in reason.splitlines()[:MAX_EVIDENCE_LINES]),
            "  Correct that, and start the engine again. `plasmatui check` tests the inventory.",
        ]
        text = format_alert_message(hook.cluster, time.time(), lines)
        why = await process.failure_of(hook.command, timeout=hook.timeout, stdin=text)
        if why:
            log.error("the hook `notify` failed, so no alert was sent that the engine cannot start")
        else:
            await asyncio.to_thread(self._write, replace(hook, told=True))

    def _read(self) -> _StoredHook | None:
        try:
            with self._path.open("rb") as file:
                # The start may have failed because others can write to this folder. Their command must not run.
                status = os.fstat(file.fileno())
                if status.st_uid != os.geteuid() or status.st_mode & 0o022:
                    return None
                hook = msgspec.json.decode(file.read(), type=_StoredHook)
        except (OSError, msgspec.DecodeError):
            return None
        return hook if hook.command else None

    def _write(self, hook: _StoredHook | None) -> None:
        try:
            if hook is None:
                self._path.unlink(missing_ok=True)
            else:
                write_atomic(self._path, msgspec.json.encode(hook))
        except OSError as error:
            log.warning("%s cannot be written: %s", self._path, error.strerror)
