"""Convert Butane to Ignition with the program `butane`, if it is installed (github.com/coreos/butane)."""

from __future__ import annotations

import asyncio
import shutil
from collections import OrderedDict
from typing import Final

from plasmatui.base import process
from plasmatui.pxe.service.boot_source import JSON, Answer

_LIMIT: Final = 10.0
_LARGEST: Final = 16 * 1024 * 1024
_KEPT: Final = 256
_AT_ONCE: Final = 4


class ButaneError(Exception):
    """A configuration cannot be converted; the message says why."""


class Butane:
    """Converts configurations and caches the results."""

    def __init__(self) -> None:
        self._known: OrderedDict[bytes, bytes] = OrderedDict()
        self._turn = asyncio.Semaphore(_AT_ONCE)

    async def convert(self, answer: Answer) -> Answer:
        """Convert a Butane configuration to Ignition.

        Raises:
            ButaneError: the program is missing, reports an error, or takes too long.
        """
        found = self._known.get(answer.body)
        if found is None:
            async with self._turn:
                found = await _run(answer.body)
            self._known[answer.body] = found
            if len(self._known) > _KEPT:
                self._known.popitem(last=False)
        return Answer(found, JSON)


def program() -> str | None:
    """Return the program's path, or None if it is not installed."""
    return shutil.which("butane")


async def _run(text: bytes) -> bytes:
    path = program()
    if path is None:
        raise ButaneError("the program butane is not installed")
    try:
        done = await process.run((path,), timeout=_LIMIT, stdin=text, max_bytes=_LARGEST + 1)
    except TimeoutError:
        raise ButaneError(f"butane took longer than {_LIMIT:g} s") from None
    if done.code or len(done.out) > _LARGEST:
        raise ButaneError(done.err.decode("utf-8", "replace").strip()[:500] or f"butane ended with {done.code}")
    return done.out
