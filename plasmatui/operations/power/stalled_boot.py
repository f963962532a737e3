"""Decides when a boot that has stopped has failed: not on one line, but when nothing more happens."""

from __future__ import annotations

import time

from plasmatui.model.boot import BootTimeline
from plasmatui.model.words import Stage

GRACE = 15.0
"""Seconds that a boot with an error must stand still before the operation fails. iPXE scripts retry after 10 s."""

DHCP_GRACE = 35.0
"""Seconds that a boot must stand still as long as no boot script has run: firmware retries DHCP after up to 32 s (PXE
2.1), and then tries its next NIC."""

SETTLED = 3.0
"""Seconds that a boot must stand still after an installer's panic. Nothing retries there, but another log may still
show the cause. An installed system gets `GRACE`, since it may reset by itself and start another generation."""

LOOP_LIMIT = 180.0
"""Seconds after which a boot that keeps moving without getting past its error counts as a loop."""

_TRIED_AGAIN = frozenset(
    (Stage.OVERRIDE_SET, Stage.POWERING_ON, Stage.FIRMWARE, Stage.DHCP_LOADER, Stage.TFTP_LOADER, Stage.DHCP_IPXE)
)


class Standstill:
    """Follows a boot from the moment at which it stopped. `after_halt` is the seconds that it gets after a panic or
    emergency."""

    def __init__(self, after_halt: float = SETTLED) -> None:
        self._after_halt = after_halt
        self._began = time.monotonic()
        self._moved = self._began
        self._signs: object = None

    def left(self, boot: BootTimeline) -> float:
        """Return the seconds that the boot has left to make progress."""
        now = time.monotonic()
        signs = boot.number, [(span.stage, span.state, span.percent, span.evidence) for span in boot.stages]
        if signs != self._signs:
            self._signs = signs
            self._moved = now
        is_known_loop = boot.error is not None and boot.error.id == "ipxe-loop"  # its moves are no progress
        longest = GRACE if is_known_loop else LOOP_LIMIT
        return min(self._moved + self._grace(boot), self._began + longest) - now

    def _grace(self, boot: BootTimeline) -> float:
        if boot.halted:
            return self._after_halt
        is_early = not boot.stages or boot.stages[-1].stage in _TRIED_AGAIN
        return DHCP_GRACE if is_early else GRACE
