"""Lets the audit learn each command where it is sent, however deep in a step that is."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from plasmatui.base.masking import mask

WORD: Final = 160
"""Characters of one argument that are kept. Of a script, that is its beginning; the arguments after it stay."""


class _Listener:
    def __init__(self, take: Callable[[str], None] | None) -> None:
        self.take = take


_listener: ContextVar[_Listener | None] = ContextVar("listener", default=None)


@contextmanager
def listening(take: Callable[[str], None] | None) -> Iterator[None]:
    """Pass the commands that the enclosed code sends to `take`; None: to nobody."""
    token = _listener.set(listener := _Listener(take))
    try:
        yield
    finally:
        listener.take = None  # tasks that were started inside keep their copy of the context
        _listener.reset(token)


def note(command: str | Sequence[str], *, host: str = "") -> None:
    """Note a call, or a program with its arguments, right before it is sent. `host`: it is run there over SSH."""
    listener = _listener.get()
    if listener is not None and listener.take is not None:
        text = mask(command) if isinstance(command, str) else shlex.join(map(_short, command))
        listener.take(f"ssh {host} {text}" if host else text)


def _short(word: str) -> str:
    word = " ".join(mask(word).split())
    return word if len(word) <= WORD else f"{word[: WORD - 1]}…"
