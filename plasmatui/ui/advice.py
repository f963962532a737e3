"""Advice on the screen names the key that does the job, where the catalogue names a shell command."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from plasmatui.report.lines import TextLine
from plasmatui.ui.context import Context

_COMMAND: Final = re.compile(r"`plasmatui ([^`]+)`")
"""Advice marks each command like this, as the manual does."""

_ACTIONS: Final = {
    "boot": "nodes.boot",
    "console": "nodes.console",
    "drain": "nodes.drain",
    "install": "nodes.install",
    "power cycle": "nodes.power",
    "power off": "nodes.power",
    "power on": "nodes.power",
    "reboot": "nodes.power",
    "rollback": "nodes.rollback",
    "ssh": "nodes.shell",
    "timeline": "nodes.evidence",
    "undrain": "nodes.undrain",
    "update": "nodes.update",
}
"""The commands that a key of view 1 runs for the selected nodes."""


def with_keys(context: Context, lines: Iterable[TextLine], node: str = "") -> list[TextLine]:
    """Rewrite the commands in these lines for the screen. One for `node` becomes a key, if the key would act on this
    node alone. Any other becomes a line for the `:` prompt."""
    is_selected = context.targets() == (node,)

    def for_screen(match: re.Match[str]) -> str:
        command = match[1]
        words, _, subject = command.rpartition(" ")
        if not is_selected or subject != node:
            return f"`:{command}`"
        key = context.keymap.first(_ACTIONS[words]) if words in _ACTIONS else ""
        return f"{key} ({words})" if key else f"`:{command}`"

    return [
        replace(line, parts=tuple((_COMMAND.sub(for_screen, text), style) for text, style in line.parts))
        for line in lines
    ]
