"""Progress and errors of the commands that change or read the image store."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import TYPE_CHECKING

from plasmatui import units
from plasmatui.cli.failure import FAILED, REFUSED, Failure
from plasmatui.cli.output import LiveLine

if TYPE_CHECKING:
    from plasmatui.pxe.images.boot_files import Tick


@contextlib.contextmanager
def told() -> Iterator[None]:
    """Turn errors of the image store into command failures."""
    from plasmatui.pxe.images.publishing import NotBootableError
    from plasmatui.pxe.images.store import StoreError

    try:
        yield
    except NotBootableError as error:
        raise Failure(REFUSED, f"nothing was changed: {error}", error.hint) from None
    except StoreError as error:
        raise Failure(FAILED, str(error), error.hint) from None
    except OSError as error:
        raise Failure(
            FAILED, f"{error.filename}: {error.strerror}", "run the command as a user with the necessary permissions"
        ) from None


@contextlib.contextmanager
def shown_bytes(what: str, total: int) -> Iterator[Tick]:
    """Show a live line with the progress of `what` in bytes. `total` 0: unknown."""
    line, done = LiveLine(), 0

    def tick(size: int) -> None:
        nonlocal done
        done += size
        percent = f"{min(100, 100 * done // total)} %, " if total else ""
        line.show(f"{what}: {percent}{units.size(done)} read")

    try:
        yield tick
    finally:
        line.clear()
