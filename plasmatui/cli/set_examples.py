"""Shows how to name nodes to somebody who has left them out."""

from __future__ import annotations

import shlex

import click

from plasmatui.cli.completion import inventory_nodes
from plasmatui.cli.hints import pasteable
from plasmatui.cli.sets import ALL, fold

_ANY_NAMES = ("node01", "node02", "node03")


def add_example(error: click.MissingParameter) -> None:
    """If it is nodes that are missing, add examples with the names of the inventory."""
    context, missing = error.ctx, error.param
    if context is None or not isinstance(missing, click.Argument) or missing.name not in ("node_set", "node"):
        return
    nodes = inventory_nodes(context)
    names = [node.name for node in nodes[:3]] or _ANY_NAMES
    sets = [names[0]]
    if missing.name == "node_set":
        sets += [fold(names), ALL]
    arguments = [each for each in context.command.params if isinstance(each, click.Argument)]
    lines = []
    for node_set in dict.fromkeys(sets):
        words = (shlex.quote(node_set) if each is missing else each.human_readable_name for each in arguments if each.required)
        lines.append(pasteable(" ".join((context.command_path, *words))))
    error.message = "\n  ".join(("For example:", *lines))
