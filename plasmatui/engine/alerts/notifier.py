"""Sends alerts to the hook `notify`: each problem once when it begins, and once when it ends."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Callable, Sequence
from typing import Final

from plasmatui.base import process
from plasmatui.engine.alerts.failed_start import LastHook
from plasmatui.engine.alerts.scheduler import LONGEST_WAIT as LONGEST_WAIT  # released under this module
from plasmatui.engine.alerts.scheduler import NOTIFIED as NOTIFIED  # released under this module
from plasmatui.engine.alerts.scheduler import PATIENCE as PATIENCE  # released under this module
from plasmatui.engine.alerts.scheduler import QUIET as QUIET  # released under this module
from plasmatui.engine.alerts.scheduler import REMEMBERED as REMEMBERED  # released under this module
from plasmatui.engine.alerts.scheduler import STEADY as STEADY  # released under this module
from plasmatui.engine.alerts.scheduler import NewsDesk
from plasmatui.engine.health.machine_monitor import Machines
from plasmatui.engine.operations.plan_checks import situation_of
from plasmatui.engine.state.store import Store
from plasmatui.inventory.inventory import Inventory
from plasmatui.journal.memory import Memory
from plasmatui.report.alert_message import MAX_EVIDENCE as MAX_EVIDENCE  # released under this module
from plasmatui.report.alert_message import ending_lines, message, problem_lines
from plasmatui.text import clean_line

UNSENT: Final = "unsent-message"
HOOK_SINCE: Final = "notify-since"
"""Journal keys: the messages that the hook has not accepted yet, and the Unix seconds since which there is a hook."""

TICK: Final = 5.0
RETRIES: Final = (30.0, 60.0, 300.0)
GRACE: Final = 3.0
"""Seconds that an engine which stops gives a running hook. After that, the next engine sends the message again."""
MAX_BYTES: Final = 64 * 1024


class Notifier:
    """Queues alerts and delivers them. A message stays in the journal until the hook has succeeded."""

    def __init__(
        self, store: Store, memory: Memory, inventory: Callable[[], Inventory], machines: Machines, last_hook: LastHook
    ) -> None:
        self._store = store
        self._memory = memory
        self._inventory = inventory
        self._last_hook = last_hook
        self._desk = NewsDesk(store, memory, machines)

    async def retarget(self) -> None:
        """Use the hook of the inventory with which the engine now runs."""
        inventory = self._inventory()
        has_hook = "notify" in inventory.hooks
        if has_hook != bool(self._memory.get(HOOK_SINCE)):
            self._memory.put(HOOK_SINCE, str(time.time()).encode() if has_hook else b"")
        if await asyncio.to_thread(self._last_hook.keep, inventory):
            self._queue(("", "RESOLVED engine: cannot start", "  The engine runs, and monitors the nodes again."))

    async def collect(self) -> None:
        """Queue the alerts that are due, until cancelled."""
        while True:
            await asyncio.sleep(TICK)
            hook_since = self._memory.get(HOOK_SINCE)
            news = self._desk.take(float(hook_since)) if hook_since else None
            if news is not None:
                situation = situation_of(self._store, self._inventory().cluster)
                problems = problem_lines(news.faults, time.time(), situation)
                self._queue((*problems, *ending_lines(news.endings, news.restarts)))

    async def deliver(self) -> None:
        """Run the hook until cancelled."""
        failures = 0
        while True:
            await asyncio.sleep(RETRIES[min(failures, len(RETRIES)) - 1] if failures else TICK)
            sending = asyncio.create_task(self._send(), name="hook notify")
            try:
                why = await asyncio.shield(sending)
            except asyncio.CancelledError:
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(sending, GRACE)
                raise
            failures = failures + 1 if why else 0
            self._store.notice(UNSENT, why and f"The hook `notify` failed, and will be retried: {clean_line(why, 400)}")

    async def _send(self) -> str:
        """Pass the queued messages to the hook. Return why it has failed, or ""."""
        hook, text, why = self._inventory().hooks.get("notify"), self._memory.get(UNSENT), ""
        if text and hook:
            why = await process.failure_of(hook.command, timeout=hook.limit, stdin=text)
        if text and not why:
            self._memory.put(UNSENT, (self._memory.get(UNSENT) or b"").removeprefix(text))
        return why

    def _queue(self, lines: Sequence[str]) -> None:
        if not lines:
            return
        unsent = (self._memory.get(UNSENT) or b"") + message(self._inventory().cluster, time.time(), lines)
        if len(unsent) > MAX_BYTES:
            unsent = unsent[:MAX_BYTES].rpartition(b"\n")[0] + b"\nThere is more. Run `plasmatui health --systems`.\n"
        self._memory.put(UNSENT, unsent)
