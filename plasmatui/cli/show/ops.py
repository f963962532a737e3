"""`plasmatui ops`: show running and past operations."""

from __future__ import annotations

import dataclasses
import socket
import time

import click
import msgspec

from plasmatui import units
from plasmatui.cli.engine_link import Watcher, engine, expect, records, run_async
from plasmatui.cli.failure import DONE
from plasmatui.cli.group import Group
from plasmatui.cli.orders.following import interrupted
from plasmatui.cli.orders.order import follow_on, one_operation
from plasmatui.cli.orders.records import holds, operation_json, outcome_json, print_operation, print_outcome
from plasmatui.cli.output import clean, note, print_json, table, verbatim
from plasmatui.cli.settings import Settings
from plasmatui.cli.show.ops_control import cancel, hold, release, resume, retry
from plasmatui.cli.show.ops_log import log
from plasmatui.cli.verbose import exchange_printer, failed_exchanges
from plasmatui.model import wire
from plasmatui.model.exchange import Exchange
from plasmatui.model.operation import OperationRecord, OperationSummary
from plasmatui.model.retries import failed_nodes
from plasmatui.model.rows import brief
from plasmatui.report import pending_plan
from plasmatui.report.next_steps import NextStepAdvisor

PAGE = 500
WHOLE_PAGE = 5
"""Operations per request: as summaries, and with all nodes and steps, of which `--json` needs the nodes."""


@click.group(cls=Group, invoke_without_command=True)
@click.pass_context
def ops(context: click.Context) -> int | None:
    """Show, follow, hold, release, cancel and retry operations. Without a command, list them."""
    return None if context.invoked_subcommand else int(context.invoke(list_))


@ops.command(name="list")
@click.option(
    "--limit",
    type=click.IntRange(1, 10_000),
    metavar="N",
    default=20,
    show_default=True,
    help="Number of operations to show, newest first.",
)
@click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")
@click.pass_obj
def list_(settings: Settings, limit: int, as_json: bool) -> int:
    """List operations, newest first.

    With policy.shared, also lists the newest operations of engines on other hosts.
    """
    return run_async(_list(settings, limit, as_json))


async def _list(settings: Settings, limit: int, as_json: bool) -> int:
    async with records(settings, resume=True) as past:
        own: list[OperationRecord] = []
        while len(own) < limit:
            before = own[-1].number if own else 0
            asked = wire.ListOperations(min(WHOLE_PAGE if as_json else PAGE, limit - len(own)), 0, before, not as_json)
            reply = expect(await past.ask(asked), wire.Operations)
            page = reply.operations
            own += (msgspec.structs.replace(each, nodes=tuple(map(brief, each.nodes))) for each in page)
            if len(page) < asked.limit:
                break
        others = [(engine.host, each) for engine in await past.engines() for each in engine.operations]
    if as_json:
        there = [{"host": host, **msgspec.to_builtins(each)} for host, each in others]
        print_json({"operations": [operation_json(record) for record in own], **({"others": there} if there else {})})
        return DONE
    for plan in reply.pending:
        note(
            clean(
                f"The plan of {plan.by}, {pending_plan.pending_plan_title(plan)}, "
                f"{pending_plan.pending_plan_status(plan, time.time())} (see the TUI)"
            )
        )
    if not own and not others:
        note("no operations yet")
        return DONE
    verbatim(_listed(own, others, limit))
    for record in own:
        for node, text in holds(record).items():
            note(f"HELD: operation {record.number}: {text}" if node else f"HELD: {text}")
    return DONE


def _listed(own: list[OperationRecord], others: list[tuple[str, OperationSummary]], limit: int) -> str:
    """Return the table of operations, with a column for the host if some are on other hosts."""
    header = ("NUMBER", "STATE", "BEGIN", "TOOK", "BY", "NODES", "COMMAND")
    if not others:
        return table(header, [_row(record.summary) for record in own])
    here = socket.gethostname()
    rows = sorted([*((here, record.summary) for record in own), *others], key=lambda row: row[1].begin, reverse=True)
    return table(("HOST", *header), [(host, *_row(each)) for host, each in rows[:limit]])


def _row(operation: OperationSummary) -> tuple[str, ...]:
    took = units.duration(operation.end - operation.begin) if operation.end else "-"
    done = f"{operation.done}/{operation.nodes}"
    begin = units.moment(operation.begin)
    return (str(operation.number), operation.state, begin, took, operation.by, done, operation.cli)


@ops.command()
@click.argument("number", type=click.IntRange(1))
@click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")
@click.pass_obj
def show(settings: Settings, number: int, as_json: bool) -> int:
    """Show every step of operation NUMBER, and what it is waiting for.

    With -v, also print the requests and answers of its failed steps.
    """
    record, exchanges, situation = run_async(_show(settings, number, with_steps=not as_json))
    if as_json:
        print_json({"operation": operation_json(record, steps=True)})
    else:
        print_operation(record, situation)
    print_exchange = exchange_printer()
    for exchange in exchanges:
        print_exchange(exchange)
    return DONE


async def _show(
    settings: Settings, number: int, *, with_steps: bool
) -> tuple[OperationRecord, tuple[Exchange, ...], NextStepAdvisor | None]:
    async with records(dataclasses.replace(settings, verbose=False), resume=True) as past:
        record, situation = await one_operation(past, number), None
        if with_steps and past.client is not None and record.end and failed_nodes(record):
            watcher = Watcher(past.client)
            await watcher.begin()
            situation = await watcher.checked_situation()
        return record, await failed_exchanges(past.ask, number) if settings.verbose else (), situation


@ops.command(name="follow")
@click.argument("number", type=click.IntRange(1))
@click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")
@click.pass_obj
def follow_(settings: Settings, number: int, as_json: bool) -> int:
    """Follow operation NUMBER until it finishes.

    Has the same exit code as the command that started it. ctrl-c leaves the operation running.
    """
    try:
        return run_async(_follow(settings, number, as_json))
    except KeyboardInterrupt:
        raise interrupted(number) from None


async def _follow(settings: Settings, number: int, as_json: bool) -> int:
    async with engine(settings, read_only=True) as client:
        watcher = Watcher(client)
        await watcher.begin()
        record, situation = await follow_on(settings, watcher, await one_operation(client, number))
    return print_outcome(record, None, situation, outcome_json, as_json)


for _command in (log, cancel, hold, release, resume, retry):
    ops.add_command(_command)
