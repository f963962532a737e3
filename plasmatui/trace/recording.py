"""Records exchanges at the transports, and passes them to the engine or to `-v`. Otherwise nothing is kept."""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from enum import Enum, auto
from typing import Final, Self

import msgspec

MAX_OUTPUT: Final = 256 * 1024
"""Bytes that are kept from the start of an answer."""

MAX_ERRORS: Final = 16 * 1024
"""Bytes that are kept from the end of a program's standard error."""


class Keep(Enum):
    """How much of an answer may be recorded."""

    ALL = auto()
    ERRORS = auto()  # the status, standard error, and why no answer came
    REFUSAL = auto()  # all of an HTTP answer that is no success; of a success only the status
    STATUS = auto()


class Cause(msgspec.Struct, frozen=True):
    """On whose behalf requests are sent. Monitoring has neither a client nor an operation."""

    client: int = 0
    operation: int = 0
    node: str = ""
    step: str = ""


MONITORING: Final = Cause()


class Record(msgspec.Struct, gc=False):
    """An exchange in memory. Use it as a context manager around the request, and call `answered` inside.

    It is not masked yet, because most records are polls that nobody will read. It leaves the engine only as an
    `Exchange`, which describes the fields.
    """

    protocol: str
    node: str
    request: str
    keep: Keep
    body: bytes = b""
    status: int | None = None
    output: bytes = b""
    errors: bytes = b""
    headers: tuple[tuple[str, str], ...] = ()
    size: int = 0
    problem: str = ""
    cause: Cause = MONITORING
    begin: float = 0.0
    end: float = 0.0
    count: int = 1
    request_headers: tuple[tuple[str, str], ...] = ()
    stages: tuple[str, ...] = ()
    is_cut: bool = False
    is_cancelled: bool = False
    is_redundant: bool = False
    is_warning: bool = False  # its problem also goes to the operation's log

    def __enter__(self) -> Self:
        self.begin = time.time()
        if label := _withheld.get():
            self.request, self.body, self.keep = label, b"", Keep.STATUS
        return self

    @property
    def keeps_output(self) -> bool:
        is_refused = self.status is not None and self.status >= 300
        return self.keep is Keep.ALL or (self.keep is Keep.REFUSAL and is_refused)

    @property
    def has_error_status(self) -> bool:
        if self.status is None:
            return False
        return self.status >= 300 if self.protocol in ("redfish", "http") else self.status != 0

    def answered(self, status: int | None, output: bytes = b"", errors: bytes = b"") -> None:
        self.status = status
        self.size = len(output)
        if self.keeps_output:
            self.output = output[:MAX_OUTPUT]
        if errors and self.keep is not Keep.STATUS:
            self.errors = errors[-MAX_ERRORS:]

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        if self.is_redundant or not _listeners:
            return
        if isinstance(error, asyncio.CancelledError):
            self.is_cancelled = True
        elif error is not None:
            self.problem = self._describe(error)
        self.end = time.time()
        self.cause = current_cause()
        self.node = self.node or self.cause.node
        _recent.append(self)
        publish(self)

    def _describe(self, error: BaseException) -> str:
        name = type(error).__name__
        if self.keep is Keep.STATUS:  # the message may quote the request
            return name
        return str(error) or name


Listener = Callable[[Record], None]


class Scope(msgspec.Struct):
    """`warning`: about the last answer in this scope that was tolerated, but not understood."""

    cause: Cause
    outer: Scope | None
    warning: str = ""


_scope: ContextVar[Scope | None] = ContextVar("trace scope", default=None)
_withheld: ContextVar[str] = ContextVar("trace label", default="")
_listeners: dict[Listener, asyncio.AbstractEventLoop] = {}
_recent: deque[Record] = deque(maxlen=48)  # more than the programs of one batch


def subscribe(listener: Listener) -> None:
    """Pass the exchanges of the running event loop to `listener`."""
    _listeners[listener] = asyncio.get_running_loop()


def unsubscribe(listener: Listener) -> None:
    _listeners.pop(listener, None)
    if not _listeners:
        _recent.clear()


def publish(record: Record) -> None:
    try:
        running = asyncio.get_running_loop()
    except RuntimeError:  # a parser in a thread
        return
    for listener, loop in tuple(_listeners.items()):
        if loop is running:
            listener(record)


def recent() -> list[Record]:
    """Return the last few records that have the caller's cause, the newest first."""
    cause = current_cause()
    same = (cause.client, cause.operation, cause.node)  # a step's result may be parsed after it
    return [
        each for each in reversed(_recent.copy()) if (each.cause.client, each.cause.operation, each.cause.node) == same
    ]


def last_of(node: str) -> Record | None:
    """Return a node's newest record, if it is among the last few of all."""
    return next((each for each in reversed(_recent.copy()) if each.node == node), None)


def warn(message: str) -> None:
    scope = _scope.get()
    while scope is not None:
        scope.warning, scope = message, scope.outer


def current_cause() -> Cause:
    scope = _scope.get()
    return MONITORING if scope is None else scope.cause


@contextmanager
def caused_by(cause: Cause) -> Iterator[Scope]:
    """Attribute the exchanges of the enclosed code, and of the tasks that it starts."""
    scope = Scope(cause, _scope.get())
    token = _scope.set(scope)
    try:
        yield scope
    finally:
        scope.cause = MONITORING  # for tasks that outlive the block, such as a session's keep-alive
        _scope.reset(token)


@contextmanager
def withheld(label: str) -> Iterator[None]:
    """Keep the enclosed requests and their answers out of the trace. Only `label` and the status are recorded."""
    token = _withheld.set(f"({label})")
    try:
        yield
    finally:
        _withheld.reset(token)
