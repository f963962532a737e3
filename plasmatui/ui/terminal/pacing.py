"""Send frames only as fast as the terminal accepts them.

On a slow connection, frames would fill every buffer on the way, and a key press would only take effect after seconds of
outdated frames. Therefore each frame ends with a query that the terminal answers in order (DECRQM of mode 2026, which
Textual also sends at start). The next frame waits while answers are late, and changes are merged into it.

All answers look the same, so a lost one can only be distinguished from a late one by later answers. A wait therefore
has a limit that starts at a quarter of a second; see `Pacer`. If the terminal has never answered, frames do not wait.
"""

from __future__ import annotations

import inspect
import time
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Final

from textual import events
from textual.app import ReturnType
from textual.message_pump import MessagePump
from textual.screen import Screen, ScreenResultType
from textual.timer import Timer
from textual.widget import Widget

from plasmatui.base.background import BackgroundJob, CatchCrashes
from plasmatui.ui.commands.keymap import long_name
from plasmatui.ui.lines import Clicked
from plasmatui.ui.terminal.internals import HookedApp, HookedScreen, write_to_terminal

QUERY: Final = "\x1b[?2026$p"

SHORTEST_LIMIT: Final = 0.25  # seconds that a frame waits for a lost answer on a good link
LONGEST_LIMIT: Final = 2.0
_FIRST_LIMIT: Final = 1.0  # before it is known how long answers take
_WINDOW: Final = 4  # frames on their way while answers are prompt
_LATE: Final = 1.5  # an answer is late past this multiple of the quickest one ...
_SLACK: Final = 0.03  # ... and this many seconds
_NEVER_PROMPT: Final = 0.2  # seconds
_AFTER_KEY: Final = 0.05  # seconds in which a frame counts as the answer to a key
_FIRST_AFTER_KEY: Final = 0.5  # the same for the first frame, which a busy host draws late
_MOST_PUT_OFF: Final = 5  # times that an update gives way to keys; a key that is held down must not stop it
_TO_TERMINAL: Final = 0.01  # seconds that the thread which writes a frame gets
_RECENT: Final = 4  # answers that the limit is taken from
_GIVE_UP: Final = 6  # frames or limits in a row without any answer


class Pacer:
    """Decides when a frame may be sent. Contains no I/O; the caller passes the time.

    While answers are fast, several frames may be in transit; when they are slow, only one. A frame counts as lost after
    twice the recent response time. If it was only late, its answer is taken for that of the next frame, and one frame
    too many stays in transit. Therefore sending pauses after the next answer, so that extra answers can arrive, and the
    limit is doubled for a while.
    """

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._sent: deque[float] = deque()  # when the frames without an answer were sent
        self._took: deque[float] = deque(maxlen=_RECENT)
        self._answers = False
        self._silence = 0
        self._quickest = LONGEST_LIMIT
        self._limit = _FIRST_LIMIT
        self._settling = False
        self._answered = 0.0  # when the last answer came
        self._doubted = 0  # answers that may not shorten the limit
        self._deadline = 0.0
        self._key_at = -_FIRST_AFTER_KEY
        self._key_drawn = True
        self._drawn_at: float | None = None  # when the last key's frame was drawn, None before any frame

    @property
    def asks(self) -> bool:
        """Return whether to send a query after the next frame. False if the terminal never answers."""
        return self._answers or self._silence < _GIVE_UP

    def drawn(self) -> None:
        """Record a frame, with or without a query."""
        if not self._key_drawn or self._drawn_at is None:
            self._drawn_at, self._key_drawn = self._clock(), True

    def sent(self) -> None:
        """Record that a frame with a query was sent."""
        self.drawn()
        now = self._clock()
        if not self._sent:
            self._deadline = now + self._limit
        self._sent.append(now)
        if not self._answers:
            self._silence += 1

    def answered(self) -> None:
        """Record an answer."""
        now = self._answered = self._clock()
        self._silence = 0
        if not self._answers:  # the first is for the question that Textual asked before the first frame
            self._answers = True
        elif self._sent:
            took = now - self._sent.popleft()
            self._took.append(took)
            self._quickest = min(self._quickest, took)
            if self._doubted:
                self._doubted -= 1
            else:
                self._limit = _between(2 * max(self._took))
            self._deadline = now + self._limit

    def key(self) -> None:
        """Record a key press. Its frame follows the one in transit at once: waiting would cost a round trip."""
        self._key_at, self._key_drawn = self._clock(), False

    @property
    def answers_key(self) -> bool:
        """Return whether a key was pressed a moment ago, whose frame may not have reached the terminal yet."""
        now = self._clock()
        if self._drawn_at is not None and not self._key_drawn:
            return now - self._key_at < _FIRST_AFTER_KEY
        return now - self._key_at < _AFTER_KEY or (self._drawn_at is not None and now - self._drawn_at < _TO_TERMINAL)

    def wait(self) -> float:
        """Return the longest time in seconds to hold the next frame, 0 to send it now. An answer may end the wait
        earlier."""
        now = self._clock()
        for_key = now - self._key_at < (_AFTER_KEY if self._key_drawn else _FIRST_AFTER_KEY)
        if not self._answers or (for_key and len(self._sent) < _WINDOW - 1):
            return 0.0
        if not self._sent:
            rest = self._answered + 2 * max(self._took, default=0.0) - now if self._settling else 0.0
            self._settling = rest > 0
            return max(0.0, rest)
        if now >= self._deadline:
            self._give_up()
            return 0.0
        prompt = min(self._quickest * _LATE + _SLACK, _NEVER_PROMPT)
        if self._took and len(self._sent) < _WINDOW and max(self._took[-1], now - self._sent[0]) <= prompt:
            return 0.0
        return self._deadline - now

    def _give_up(self) -> None:
        """Treat an unanswered frame as lost."""
        self._sent.clear()
        self._limit = _between(2 * self._limit)
        self._doubted = _RECENT
        self._settling = True
        self._silence += 1
        if self._silence >= _GIVE_UP:
            self._answers = False


def _between(limit: float) -> float:
    return min(max(limit, SHORTEST_LIMIT), LONGEST_LIMIT)


class PacedApp(HookedApp[ReturnType]):
    """An app that sends a query after each frame. Its screens must be `PacedScreen`s."""

    _pacer: Pacer | None = None

    @property
    def pacer(self) -> Pacer:
        """Return the state of frames and answers."""
        if self._pacer is None:
            self._pacer = Pacer(time.monotonic)
        return self._pacer

    def get_default_screen(self) -> Screen[object]:
        """Return a paced default screen."""
        return PacedScreen(id="_default")

    async def on_event(self, event: events.Event) -> None:
        if isinstance(event, events.Key):
            self.pacer.key()
        await super().on_event(event)

    def on_terminal_supports_synchronized_output(self) -> None:
        """Record the terminal's answer."""
        self.pacer.answered()
        if self.screen_stack and isinstance(self.screen, PacedScreen):
            self.screen.release()

    def key_arrived(self) -> None:
        self.pacer.key()

    def frame_sent(self) -> None:
        self.pacer.drawn()
        if self.pacer.asks:
            write_to_terminal(self, QUERY)
            self.pacer.sent()

    def terminal_returned(self) -> None:
        """Start anew after another program has used the terminal."""
        self._pacer = None
        self.frames.forget()


def in_background(widget: Widget, delay: float, update: Callable[[], None], name: str) -> Timer:
    """Call `update` after `delay` seconds, or later if a key is being answered then. A key passes many queues, and
    would wait for other work in each."""
    return widget.set_timer(delay, partial(_after_key, widget, update, name, _MOST_PUT_OFF), name=name)


def repeat_in_background(widget: Widget, interval: float, update: Callable[[], None], name: str) -> Timer:
    """As `in_background`, again and again."""
    return widget.set_interval(interval, partial(_after_key, widget, update, name, _MOST_PUT_OFF), name=name)


def repeat_supervised(owner: MessagePump, interval: float, job: BackgroundJob, update: Callable[[], object]) -> Timer:
    """Call `update` again and again while the screen is open, and await its result if it has one.

    An exception costs one round. In Textual's own timers, it closes the view, or outside a view the whole screen.
    """

    async def run_one_round() -> None:
        with CatchCrashes(job):
            result = update()
            if inspect.isawaitable(result):
                await result

    return owner.set_interval(interval, run_one_round, name=job.name)


def _after_key(widget: Widget, update: Callable[[], None], name: str, patience: int) -> None:
    if patience and isinstance(widget.app, PacedApp) and widget.app.pacer.answers_key:
        widget.set_timer(_AFTER_KEY, partial(_after_key, widget, update, name, patience - 1), name=name)
    else:
        update()


class PacedScreen(HookedScreen[ScreenResultType]):
    """A screen that draws its next frame when the terminal has processed the previous one.

    For a dialog: `class Confirm(PacedScreen[bool], ModalScreen[bool])`.
    """

    _held: Timer | None = None

    async def on_clicked(self, event: Clicked) -> None:
        """Treat a click on the name of a key as a key press."""
        event.stop()
        if event.key:
            await self.press(event.key)

    async def press(self, key: str) -> None:
        """Run the action of a clicked key."""
        character = key if len(key) == 1 else None
        self.post_message(events.Key(long_name(key), character))

    def holds_frame(self) -> bool:
        app = self.app
        wait = app.pacer.wait() if isinstance(app, PacedApp) else 0.0
        if wait <= 0:
            self.release()
        elif self._held is None:
            self._held = self.set_timer(wait, self.release, name="pacing-limit")
        return wait > 0

    def release(self) -> None:
        """Check again whether a frame may be sent."""
        if self._held is not None:
            self._held.stop()
            self._held = None
            self.resume_frames()
