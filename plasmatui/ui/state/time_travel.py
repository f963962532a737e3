"""Switch the screen to a past moment and back. The latest request wins; only one runs at a time."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.worker import Worker

from plasmatui.client import EngineError, EngineUnreachableError
from plasmatui.model import wire

if TYPE_CHECKING:
    from plasmatui.ui.screens.host import Host

MINUTE = 60.0

KNOWN = 5.0
"""Seconds from an engine's first event until it has asked the machines. Before, it only knows "unknown"."""


class Travel:
    """See the module."""

    def __init__(self, main: Host) -> None:
        self._main = main
        self._wish: wire.AskPast | None = None
        self._task: Worker[None] | None = None
        self._aim = 0.0  # moment being loaded, 0 if none or not known yet
        self._first = False  # a step back goes no further than the first event

    def to(self, at: float, step: int = 0) -> None:
        """Show a moment. With `step`, show that of the previous (-1) or next (1) event. A time in the future means
        the present."""
        self._wish = wire.AskPast(at, step, summaries=True)
        self._first = False
        self._aim = 0.0 if step else at
        if self._task is None or self._task.is_finished:
            self._task = self._main.spawn(self._go(), "travel")

    def by(self, seconds: float) -> None:
        """Move by this many seconds from the moment shown or being loaded."""
        store = self._main.context.store
        if seconds > 0 and not store.at and not self._aim:
            self._main.tell("this is the present; there are no later events")
            return
        self.to((self._aim or store.at or store.clock()) + seconds)
        self._first = not store.at  # a young engine does not know the last minute yet

    def event(self, step: int) -> None:
        """Go to the previous or next event."""
        store = self._main.context.store
        if step > 0 and not store.at:
            self._main.tell("this is the present; there are no later events")
            return
        self.to(store.at or store.clock(), step)

    def now(self) -> None:
        """Return to the present."""
        self._wish, self._aim = None, 0.0
        if self._main.context.store.at:
            self._main.spawn(self._back(), "present")

    async def _go(self) -> None:
        store = self._main.context.store
        while (wish := self._wish) is not None:
            self._wish = None
            if not wish.step and wish.at >= store.clock():
                self._aim = 0.0
                await self._back()
                continue
            try:
                past = await self._main.context.link.ask(wish)
            except EngineError as error:
                self._aim = 0.0
                if error.problem.id == "no-past" and self._first and not wish.step:
                    self._wish = self._wish or wire.AskPast(wish.at, 1, summaries=True)
                    continue  # `_first` stays set: the answer is the first event
                if wish.step > 0 and error.problem.id == "no-past":
                    await self._back()
                    continue
                raise
            assert isinstance(past, wire.Past)
            if self._first and wish.step and self._wish is None and past.at + KNOWN < store.clock():
                self._wish, self._first = wire.AskPast(past.at + KNOWN, summaries=True), False
            if self._wish is None:
                self._aim = 0.0
                self._show(past)

    def _show(self, past: wire.Past) -> None:
        context = self._main.context
        if context.frozen:
            self._main.action_freeze()
        context.store.travel(past)
        self._main.app.clear_notifications()  # they contain current data
        context.hub.rewind()
        self._main.refresh_bars()

    async def _back(self) -> None:
        """Load the complete current state, because updates were ignored meanwhile."""
        context = self._main.context
        if not context.store.at:
            return
        try:
            reply = await context.link.ask(wire.Watch(summaries=True))
        except EngineUnreachableError:
            context.store.arrive()  # keep the last data and mark it as outdated
        else:
            assert isinstance(reply, wire.Snapshot)
            context.store.arrive()
            context.store.load(reply)
        context.hub.rewind()
        self._main.refresh_bars()
