"""`plasmatui generations`: list the system generations of nodes."""

from __future__ import annotations

from typing import Any

import click

from plasmatui.cli.completion import complete_set
from plasmatui.cli.failure import code_of_results
from plasmatui.cli.output import clean, json_error, note, print_json, result, table
from plasmatui.cli.settings import Settings
from plasmatui.cli.show.hardware import ask_nodes
from plasmatui.model import wire
from plasmatui.model.system import Generation
from plasmatui.model.words import without_node


@click.command()
@click.argument("node_set", metavar="SET", shell_complete=complete_set)
@click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")
@click.pass_obj
def generations(settings: Settings, node_set: str, as_json: bool) -> int:
    """List the system generations of SET, newest first.

    Reads them from the nodes over SSH.
    """
    answers = ask_nodes(settings, "generations", node_set, "nodes")
    failed = sum(answer.problem is not None for answer in answers.values())
    if as_json:
        print_json({"nodes": {name: _json(answer) for name, answer in answers.items()}})
        return code_of_results(failed, len(answers))
    for name, answer in answers.items():
        if answer.problem is not None:
            reason = without_node(clean(answer.problem.message), name)
            note(f"{name}: {clean(answer.problem.id)}: {reason}")
            continue
        result(f"{name}:")
        for line in _table((*(answer.generations or ()), *answer.other_generations)).splitlines():
            result(f"  {line}")
    return code_of_results(failed, len(answers))


def _table(found: tuple[Generation, ...]) -> str:
    if not found:
        return "no generations"
    rows = [
        (_name(each), each.date or "-", each.version or "-", each.kernel or "-", each.revision or "-", _use(each))
        for each in found
    ]
    return table(("NUMBER", "DATE (UTC)", "VERSION", "KERNEL", "REVISION", "USE"), rows)


def _name(each: Generation) -> str:
    return f"{each.profile} {each.number}" if each.profile else str(each.number)


def _use(each: Generation) -> str:
    """Describe how a generation is used: `runs, boots next, good`. Add `was booted` only if another one runs."""
    words = []
    if each.active:
        words.append("runs")
    elif each.booted:
        words.append("was booted")
    if each.current and not each.overruled:
        words.append("boots next")
    return ", ".join([*words, each.mark] if each.mark else words)


def _json(answer: wire.NodeAnswer) -> dict[str, Any]:
    problem = answer.problem
    if problem is not None:
        return {"ok": False, "generations": None, "error": json_error(problem.id, problem.message)}
    import msgspec

    own, others = msgspec.to_builtins((answer.generations or (), answer.other_generations))
    return {"ok": True, "generations": own, "other_generations": others, "error": None}
