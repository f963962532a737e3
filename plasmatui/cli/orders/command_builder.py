"""Create the command of an order from its declaration."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from typing import Any

import click

from plasmatui.cli.completion import complete_set
from plasmatui.cli.failure import USAGE, Failure
from plasmatui.cli.help import ABOUT_SETS
from plasmatui.cli.orders.options import OrderOptions, order_options, wiping_options
from plasmatui.cli.orders.order import give_order
from plasmatui.cli.orders.records import NodeJson, outcome_json
from plasmatui.cli.set_examples import example_line
from plasmatui.cli.sets import ALL
from plasmatui.cli.settings import Settings
from plasmatui.client.orders import SET, made, missing_quotes, name_of, parameters
from plasmatui.model.order import BaseOrder
from plasmatui.model.orders import ORDERS

_COMMON = ("plan", "yes", "confirm", "as_json", "help")
_QUOTES = "plasmatui.missing_quotes"


class _OrderCommand(click.Command):
    """Its help has an example, and the options in groups. Its usage errors say where quotes may be missing."""

    kind: type[BaseOrder]

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        advice = ctx.meta[_QUOTES] = missing_quotes(self.kind, args)
        try:
            return super().parse_args(ctx, args)
        except click.UsageError as error:
            if not advice:
                raise
            raise Failure(USAGE, error.format_message(), advice) from error

    def invoke(self, ctx: click.Context) -> Any:
        try:
            return super().invoke(ctx)
        except Failure as failure:
            if failure.code == USAGE:
                failure.hint = ctx.meta[_QUOTES] or failure.hint
            raise

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        nodes = next(each for each in self.params if each.name == SET)
        with formatter.section("Example"):
            formatter.write_text(f"{example_line(ctx, nodes, 'node04')} --plan")
            formatter.write_text(ABOUT_SETS)
        common, own, others = [], [], []
        for option in self.get_params(ctx):
            if (record := option.get_help_record(ctx)) is None:
                continue
            if option.name in _COMMON:
                common.append(record)
            elif option.name in OrderOptions.__dataclass_fields__:
                others.append(record)
            else:
                own.append(record)
        for title, records in (("Options", common), ("Options of this command", own), ("More options", others)):
            if records:
                with formatter.section(title):
                    formatter.write_dl(records)


def order_command(
    kind: type[BaseOrder],
    name: str = "",
    *,
    about: str = "",
    to_json: Callable[[Any], NodeJson] = lambda _: outcome_json,
    nodes: Callable[[Any], str] | None = None,
    **fixed: Any,
) -> click.Command:
    """Create the command that starts an order.

    Args:
        about: help text, if it is not the order's docstring.
        to_json: returns what the order adds to a node's part of `--json`.
        nodes: returns the default node set.
        fixed: order fields that this command sets.
    """
    declared = ORDERS[kind]
    fixed = {name_of(field): value for field, value in fixed.items()}

    @click.pass_obj
    def give(settings: Settings, /, options: OrderOptions, **given: Any) -> int:
        node_set = given.pop(SET)
        order = made(kind, given | fixed)
        if nodes is not None and not node_set:
            node_set = nodes(order)
        return give_order(settings, order, node_set, options, to_json(order))

    before, options = parameters(kind)
    place = click.Argument([SET], metavar="SET", shell_complete=complete_set)
    if declared.everywhere or nodes is not None:
        place = click.Argument(
            [SET], metavar="[SET]", default=ALL if nodes is None else "", required=False, shell_complete=complete_set
        )
    words = name or declared.words.rpartition(" ")[2]
    wipes = declared.level == 3
    summary, _, details = (about or inspect.getdoc(kind) or "").partition("\n\n")
    summary = f"{summary} {declared.loss}".rstrip()
    command = click.command(words, cls=_OrderCommand, help=f"{summary}\n\n{details}".rstrip())(
        (wiping_options if wipes else order_options)(give)
    )
    command.kind = kind
    command.params[:0] = [each for each in (*before, place, *options) if each.name not in fixed]
    return command
