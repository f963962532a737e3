"""`plasmatui power`: read and change the power state, with the state before and after."""

from __future__ import annotations

from typing import Any

import click

from plasmatui.cli.completion import complete_set
from plasmatui.cli.group import Group
from plasmatui.cli.orders.command_builder import order_command
from plasmatui.cli.output import verbatim
from plasmatui.cli.settings import Settings
from plasmatui.cli.show.hardware import ask_nodes
from plasmatui.cli.show.power_status import report
from plasmatui.model.node import NodeState
from plasmatui.model.operation import NodeRecord, PowerOrder
from plasmatui.model.words import Power, PowerAction


@click.group(cls=Group)
def power() -> None:
    """Show or change the power state: status on off soft cycle reset."""


@power.command()
@click.argument("node_set", metavar="[SET]", default="@all", shell_complete=complete_set)
@click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")
@click.pass_obj
def status(settings: Settings, node_set: str, as_json: bool) -> int:
    """Read the power state of SET from the BMCs now. Without SET, query all nodes."""
    text, code = report(ask_nodes(settings, "power", node_set), as_json)
    verbatim(text)
    return code


_HELP = {
    PowerAction.ON: "Power on SET and wait until the BMC confirms it.",
    PowerAction.OFF: "Power off SET immediately, without a clean shutdown.",
    PowerAction.SOFT: "Shut down SET cleanly, through its operating system.",
    PowerAction.CYCLE: "Power-cycle SET, without a clean shutdown.",
    PowerAction.RESET: "Reset SET; the power stays on.",
}


def _order_json(record: NodeRecord, state: NodeState | None) -> dict[str, Any]:
    """Return power before and after. After a failure, return what the engine knows now."""
    now = _power(record.after) if record.after or state is None else state.power.value
    return {"before": _power(record.before), "power": now}


def _power(word: str) -> Power:
    return Power(word) if word in tuple(Power) else Power.UNKNOWN


for _action in PowerAction:
    power.add_command(
        order_command(PowerOrder, str(_action), about=_HELP[_action], to_json=lambda _: _order_json, action=_action)
    )
