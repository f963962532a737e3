"""`plasmatui sel|sensors|inventory`: read hardware data from BMCs. Also the function to query many nodes."""

from __future__ import annotations

from typing import Any

import click

from plasmatui.cli.completion import complete_set
from plasmatui.cli.engine_link import engine, run_async
from plasmatui.cli.failure import code_of_results
from plasmatui.cli.output import LiveLine, clean, coloured, json_error, note, print_json, result
from plasmatui.cli.sets import pick
from plasmatui.cli.settings import Settings
from plasmatui.model import wire
from plasmatui.model.words import without_node
from plasmatui.report.glyphs import PLAIN_GLYPHS
from plasmatui.report.hardware import hardware_lines

Answers = dict[str, wire.NodeAnswer]


def ask_nodes(settings: Settings, what: str, node_set: str, who: str = "BMCs") -> Answers:
    """Send the query `what` (see `wire.Query`) to a node set. Return an answer for every node, in the order of the
    inventory.

    Args:
        who: description of the queried devices, for messages.
    """
    return run_async(_ask_nodes(settings, what, node_set, who))


async def _ask_nodes(settings: Settings, what: str, node_set: str, who: str) -> Answers:
    async with engine(settings, read_only=True) as client:
        names = pick(node_set, client.welcome.nodes)
        answers: Answers = {}
        live = LiveLine()
        live.show(f"querying {len(names)} {who}")
        try:
            async for answer in client.stream(wire.Query(what, names)):
                answers[answer.node] = answer
                live.show(f"{len(answers)} of {len(names)} {who} answered")
        finally:
            live.clear()
    for answer in answers.values():
        if answer.warning:
            note(clean(answer.warning))
    silent = wire.Problem("timeout", "the engine gave no answer for this node")
    return {name: answers.get(name) or wire.NodeAnswer(name, silent) for name in names}


def _ask_and_print(settings: Settings, what: str, node_set: str, as_json: bool) -> int:
    answers = ask_nodes(settings, what, node_set)
    failed = [answer for answer in answers.values() if answer.problem is not None]
    if as_json:
        print_json({"nodes": {name: _json(what, answer) for name, answer in answers.items()}})
    else:
        for name, answer in answers.items():
            if answer.problem is not None:
                reason = without_node(clean(answer.problem.message), name)
                note(f"{name}: {clean(answer.problem.id)}: {reason}")
                continue
            result(f"{name}:")
            result(coloured(hardware_lines(PLAIN_GLYPHS, answer)))
    return code_of_results(len(failed), len(answers))


def _json(what: str, answer: wire.NodeAnswer) -> dict[str, Any]:
    problem = answer.problem
    if problem is not None:
        return {"ok": False, what: None, "error": json_error(problem.id, problem.message)}
    import msgspec

    return {"ok": True, what: msgspec.to_builtins(getattr(answer, what) or ()), "error": None}


@click.command()
@click.argument("node_set", metavar="SET", shell_complete=complete_set)
@click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")
@click.pass_obj
def sel(settings: Settings, node_set: str, as_json: bool) -> int:
    """Print the system event logs of SET.

    plasmatui cannot clear an event log; `ipmitool sel clear` does.
    """
    return _ask_and_print(settings, "sel", node_set, as_json)


@click.command()
@click.argument("node_set", metavar="SET", shell_complete=complete_set)
@click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")
@click.pass_obj
def sensors(settings: Settings, node_set: str, as_json: bool) -> int:
    """Print the sensors of SET.

    Reads temperatures, fans, voltages, power supplies and power consumption, if the BMC reports them.
    """
    return _ask_and_print(settings, "sensors", node_set, as_json)


@click.command()
@click.argument("node_set", metavar="SET", shell_complete=complete_set)
@click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")
@click.pass_obj
def inventory(settings: Settings, node_set: str, as_json: bool) -> int:
    """Print the hardware inventory (FRU) of SET."""
    return _ask_and_print(settings, "inventory", node_set, as_json)
