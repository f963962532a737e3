"""Time limits in seconds, shared by several kinds of operations."""

from __future__ import annotations

from plasmatui.bmc.power_cycle import OFF_LIMIT
from plasmatui.bmc.retries import LONGEST_CALL

ASK_LIMIT = LONGEST_CALL
"""Seconds for one call to a BMC, with its login and retries. The call ends by its own timeout first, and says why."""

CYCLE_LIMIT = 2 * ASK_LIMIT + OFF_LIMIT
"""Seconds for a power cycle. If the BMC does not support it, this covers power off, the wait, and power on."""
