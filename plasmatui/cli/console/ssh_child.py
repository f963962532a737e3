"""Runs ssh as a child that behaves as if it had replaced this process. Only so can its end reach the audit."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Sequence
from typing import Final

from plasmatui.base.orphans import ending_with_parent

_PASSED_ON: Final = (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM)


def run_child(argv: Sequence[str]) -> int:
    """Run a program with our input, output and signals. Return its status, or minus the signal that ended it.

    Raises:
        OSError: it cannot be started.
    """
    with subprocess.Popen(argv, close_fds=False, preexec_fn=ending_with_parent()) as child:
        handlers = {number: signal.signal(number, lambda got, _: child.send_signal(got)) for number in _PASSED_ON}
        try:
            return child.wait()
        finally:
            for number, handler in handlers.items():
                signal.signal(number, handler)


def end_like(status: int) -> int:
    """Return the child's exit code, or die of its signal: a shell leaves its loop only then."""
    if status >= 0:
        return status
    if -status in _PASSED_ON:
        signal.signal(-status, signal.SIG_DFL)
        os.kill(os.getpid(), -status)
    return 128 - status
