"""`plasmatui ssh SET COMMAND`: run a command on many nodes, and show equal answers once."""

from __future__ import annotations

import sys
import textwrap
from typing import Any

import click

from plasmatui.cli.engine_link import engine, run_async
from plasmatui.cli.failure import FAILED, USAGE, Failure, code_of_results
from plasmatui.cli.output import LiveLine, clean, collated, json_error, note, print_json, verbatim
from plasmatui.cli.sets import fold
from plasmatui.cli.settings import Settings
from plasmatui.model import wire
from plasmatui.model.words import without_node


def run_on_set(settings: Settings, request: wire.RunCommand, *, yes: bool, as_json: bool) -> int:
    """Ask, run the command, and print the results. Return the exit code."""
    if not yes and not settings.read_only:  # the engine refuses the latter
        _confirm(request)
    results = run_async(_run(settings, request))
    if as_json:
        print_json({"nodes": {each.node: _json(each) for each in results}})
    else:
        _print(results)
    return code_of_results(sum(each.status != 0 for each in results), len(results))


def _confirm(request: wire.RunCommand) -> None:
    text = f"This runs `{clean(request.command)}` on {fold(request.nodes)}. No guard applies, not even the quorum's."
    if not (sys.stdin.isatty() and sys.stderr.isatty()):
        raise Failure(USAGE, f"{text} There is no terminal to confirm it on", "add --yes before the command")
    if not click.confirm(f"{text}\nGo on?", default=False, err=True):
        raise Failure(FAILED, "not confirmed; nothing was done")


async def _run(settings: Settings, request: wire.RunCommand) -> list[wire.CommandResult]:
    results, progress = {}, LiveLine()
    try:
        async with engine(settings) as client:
            progress.show(f"waiting for {fold(request.nodes)}")
            async for result in client.stream(request):
                results[result.node] = result
                progress.show(f"{len(results)} of {len(request.nodes)} nodes have ended")
    finally:
        progress.clear()
    return [results[node] for node in request.nodes]


def _json(result: wire.CommandResult) -> dict[str, Any]:
    return {
        "ok": result.status == 0,
        "exit_code": result.status,
        "stdout": result.stdout,
        "stderr": result.stderr,
        "bytes_left_out": result.left_out,
        "error": result.problem and json_error(result.problem.id, result.problem.message),
    }


def _print(results: list[wire.CommandResult]) -> None:
    """Only equal answers are folded. Ones that differ in a name or an address may be just what was asked for."""
    answers: dict[str, list[str]] = {}
    for each in results:
        if each.problem is None:
            parts = [each.stdout.rstrip("\n"), each.stderr.rstrip("\n")]
            parts += [f"({each.left_out} more bytes were left out)"] if each.left_out else []
            parts += [f"(exit code {each.status})"] if each.status else []
            answers.setdefault("\n".join(filter(None, parts)) or "(no output)", []).append(each.node)
    for text, nodes in answers.items():
        verbatim(f"{fold(nodes)}:\n{textwrap.indent(text, '  ')}" if "\n" in text else f"{fold(nodes)}: {text}")
    if problems := {each.node: without_node(each.problem.message, each.node) for each in results if each.problem}:
        note(collated(problems))
