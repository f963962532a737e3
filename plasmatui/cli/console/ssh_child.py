"""Run ssh as a child that behaves as if it had replaced this process, so that its result can be audited."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Sequence
from typing import Final

from plasmatui.base.child_lifetime import terminate_with_parent_hook

_FORWARDED_SIGNALS: Final = (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM)


def run_child(argv: Sequence[str]) -> int:
    """Run a program with our input, output and signals. Return its status, or minus the signal that ended it.

    Raises:
        OSError: it cannot be started.
    """
    with subprocess.Popen(argv, close_fds=False, preexec_fn=terminate_with_parent_hook()) as child:
        handlers = {
            number: signal.signal(number, lambda got, _: child.send_signal(got)) for number in _FORWARDED_SIGNALS
        }
        try:
            return child.wait()
        finally:
            for number, handler in handlers.items():
                signal.signal(number, handler)


def exit_like_child(status: int) -> int:
    """Return the child's exit code, or die of its signal: a shell leaves its loop only then."""
    if status >= 0:
        return status
    if -status in _FORWARDED_SIGNALS:
        signal.signal(-status, signal.SIG_DFL)
        os.kill(os.getpid(), -status)
    return 128 - status
