"""All rules for boots, in the order of causes."""

from __future__ import annotations

from plasmatui.watch.rules.console_causes import HARDWARE_RULE, SYSTEM_RULE
from plasmatui.watch.rules.diagnosis import Rule
from plasmatui.watch.rules.fetch import FETCH_RULES
from plasmatui.watch.rules.loaders import LOADER_RULES
from plasmatui.watch.rules.network import NETWORK_RULES
from plasmatui.watch.rules.other_system import OTHER_SYSTEM_RULE
from plasmatui.watch.rules.system import SYSTEM_RULES
from plasmatui.watch.rules.unknown import UNKNOWN_RULE

RULES: tuple[Rule, ...] = (
    OTHER_SYSTEM_RULE,
    HARDWARE_RULE,
    *LOADER_RULES,
    *NETWORK_RULES,
    *FETCH_RULES,
    SYSTEM_RULE,
    *SYSTEM_RULES,
    UNKNOWN_RULE,
)
