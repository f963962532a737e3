"""All rules for boots, in the order of causes."""

from __future__ import annotations

from plasmatui.watch.rules.boot_file_failures import FETCH_RULES
from plasmatui.watch.rules.console_causes import HARDWARE_TROUBLE_RULE, SYSTEM_TROUBLE_RULE
from plasmatui.watch.rules.diagnosis import DiagnosisRule
from plasmatui.watch.rules.loaders import LOADER_RULES
from plasmatui.watch.rules.network import NETWORK_RULES
from plasmatui.watch.rules.other_system import OTHER_SYSTEM_RULE
from plasmatui.watch.rules.system import SYSTEM_RULES
from plasmatui.watch.rules.unknown import UNKNOWN_CAUSE_RULE

BOOT_RULES: tuple[DiagnosisRule, ...] = (
    OTHER_SYSTEM_RULE,
    HARDWARE_TROUBLE_RULE,
    *LOADER_RULES,
    *NETWORK_RULES,
    *FETCH_RULES,
    SYSTEM_TROUBLE_RULE,
    *SYSTEM_RULES,
    UNKNOWN_CAUSE_RULE,
)
