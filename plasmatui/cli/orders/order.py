"""Common steps of all operations: plan, confirm, start, follow to the end, print results, exit code."""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Callable
from typing import TYPE_CHECKING

import msgspec

from plasmatui.cli.engine_link import Records, Watcher, engine, expect, require_writable, restarted, run_async
from plasmatui.cli.failure import DONE, INTERRUPTED, REFUSED, USAGE, Failure
from plasmatui.cli.orders.following import follow, interrupted, waits
from plasmatui.cli.orders.new_packages import wants_new_packages
from plasmatui.cli.orders.options import OrderOptions
from plasmatui.cli.orders.plans import confirm, print_plan, warn_of_skipped
from plasmatui.cli.orders.records import NodeJson, print_outcome
from plasmatui.cli.output import LiveLine, clean, note, print_json, result
from plasmatui.cli.sets import fold, pick
from plasmatui.cli.settings import Settings
from plasmatui.client.errors import EngineError, EngineUnreachableError
from plasmatui.model import wire
from plasmatui.model.access import role_of_order
from plasmatui.model.operation import OperationRecord, Order, Plan, RollbackOrder, UpdateOrder
from plasmatui.model.starting import start_request, taken_back
from plasmatui.model.words import OperationState, Role
from plasmatui.report.next_steps import NextStepAdvisor
from plasmatui.report.plan_steps import refusal_reason

if TYPE_CHECKING:
    from plasmatui.client import EngineClient

MOST_ENDS = 3
"""Most engine shutdowns that a command tolerates while it follows its operation."""


def give_order(settings: Settings, order: Order, node_set: str, options: OrderOptions, node_json: NodeJson) -> int:
    """Plan, confirm, start and follow `order`. Return the exit code.

    Raises:
        Failure: refused, not confirmed, or interrupted while the operation goes on.
    """
    if not options.plan:
        require_writable(settings)
    if isinstance(order, RollbackOrder) and options.parallel and order.batch in (1, options.parallel):
        order = msgspec.structs.replace(order, batch=options.parallel, canary=options.parallel == 1)
    warn_of_unused_pace(order, options)
    plan = run_async(_plan(settings, order, node_set, options))
    if isinstance(order, UpdateOrder) and wants_new_packages(plan, options):
        order = msgspec.structs.replace(order, renew_lock=True)
        _name_files(plan)  # the next plan finds them moved
        plan = run_async(_plan(settings, order, node_set, options))
    if options.plan:
        print_plan(plan, options)
        return REFUSED if options.refusal(plan) or (plan.locked and not options.break_lock) else DONE

    def request(plan: Plan) -> wire.StartOrder:
        return start_request(
            plan, options.override_quorum, options.break_lock, unattended=options.unattended, guards=options.override
        )

    return start(settings, request, plan, options, node_json)


def warn_of_unused_pace(order: Order, options: OrderOptions) -> None:
    """Name the pace options that have no effect, because the order's nodes take turns."""
    if not order.turns(1):
        return
    used = order.turns(1) != order.turns(2) or (isinstance(order, RollbackOrder) and order.batch == options.parallel)
    given = {
        "--parallel": None if used else options.parallel,
        "--stagger": options.stagger,
        "--per-rack": options.per_rack,
    }
    if unused := [flag for flag, value in given.items() if value is not None]:
        how = ". Use --batch N to set the number of nodes at a time." if hasattr(order, "batch") else ""
        note(f"plasmatui: ignoring {' and '.join(unused)}: in this operation, the nodes take turns{how}")


def start(
    settings: Settings,
    request: Callable[[Plan], wire.StartOrder | wire.RetryOperation],
    plan: Plan,
    options: OrderOptions,
    node_json: NodeJson,
) -> int:
    """Confirm a plan, start it and follow it. If it has changed meanwhile, ask again. Return the exit code.

    Raises:
        Failure: refused, not confirmed, or interrupted; a started operation goes on.
    """
    started: list[OperationRecord] = []
    while True:
        try:
            check_guard(plan, options)
            warn_of_skipped(plan, options.as_json)
            confirm(plan, options)
        except Failure:
            _name_files(plan)
            raise
        check_questions(plan, options)
        try:
            outcome = run_async(_start(settings, request(plan), plan, options, node_json, started))
        except KeyboardInterrupt:
            if started:
                raise interrupted(started[-1].number, taken_back(started[-1])) from None
            text = "interrupted before the engine had confirmed the start"
            raise Failure(
                INTERRUPTED, text, "run `plasmatui ops list` to see whether the operation has started"
            ) from None
        if isinstance(outcome, int):
            return outcome
        text = f"the plan has changed, and nothing was done: {clean('; '.join(outcome.differences))}"
        if options.unattended:
            raise Failure(REFUSED, text, "to see the new plan, run the same command with --plan")
        note(f"plasmatui: {text}")
        plan = outcome.plan


def _name_files(plan: Plan) -> None:
    """Say which files have moved for a plan that is not carried out, and may not have been shown."""
    for sentence in plan.files:
        note(f"plasmatui: {clean(sentence)}")


def check_guard(plan: Plan, options: OrderOptions) -> None:
    """Check for other users' locks and a refusal of the quorum guard, unless they are overridden. The engine checks
    both again.

    Raises:
        Failure: a lock or the guard blocks the order.
    """
    if plan.locked and not options.break_lock:
        raise Failure(
            REFUSED, f"refused: {plan.locked}", "ask the person who locked it. An admin can add --break-lock."
        )
    if plan.locked:
        note(f"plasmatui: breaking the lock: {clean(plan.locked)}")
    if plan.own_locks and (options.yes or options.confirm):  # else the question shows it
        note(f"plasmatui: continuing despite your own lock: {clean(plan.own_locks)}")
    if options.yes and (awaited := [node for node in plan.nodes if node.basis.awaited]):
        numbers = " and ".join(map(str, sorted({node.basis.awaited for node in awaited})))
        note(
            f"plasmatui: this operation will run immediately, although operation {numbers} is waiting for "
            f"{fold(node.node for node in awaited)}"
        )
    if options.refusal(plan):
        why = "\n".join(plan.verdict.lines) or plan.refused
        raise Failure(REFUSED, f"refused: {why}", "to see what it would do, run the same command with --plan")
    if options.override_quorum:
        why = f". Without the override, it would refuse: {refusal_reason(plan)}" if plan.refused else ""
        note(f"plasmatui: the quorum guard is overridden{why}")
    elif options.override:
        note(f"plasmatui: skipping the {clean(' and '.join(options.override))} check")


def check_questions(plan: Plan, options: OrderOptions) -> None:
    """Refuse an order that would disturb a node, and then stop at a question because nobody answers.

    Raises:
        Failure: the plan knows of such a question.
    """
    asked = [f"{node.node} would stop to ask {clean(node.asks)}" for node in plan.nodes if node.asks]
    if asked and options.unattended and not options.detach:
        raise Failure(
            REFUSED,
            "refused, because questions cannot be answered with --confirm or --yes. " + ".\n".join(asked),
            "to answer it yourself, add --detach and use `plasmatui ops release`",
        )


def check_override(client: EngineClient, options: OrderOptions) -> None:
    """Check that the quorum guard is overridden with the cluster's name, before anything is requested.

    Raises:
        Failure: it is another name.
    """
    typed, cluster = options.override_quorum, client.welcome.cluster
    if typed and typed != cluster:
        raise Failure(
            REFUSED,
            f"--override-quorum takes the name of the cluster of this inventory, which is not {typed!r}; "
            "nothing was done",
            "look for `cluster` in the inventory, and make sure that it is the cluster that you mean",
        )


async def check_role(
    settings: Settings, role: Role, order: Order, names: tuple[str, ...], options: OrderOptions
) -> None:
    """Check the user's role before planning. The engine checks it too and writes refused attempts to the audit log.

    Raises:
        Failure: this user may not do it.
    """
    needed = Role.ADMIN if options.override_quorum or options.override or options.break_lock else role_of_order(order)
    if not role.covers(needed):
        with contextlib.suppress(EngineError):
            async with engine(settings, read_only=True, notices=False) as client:  # so that nothing can start
                await client.ask(
                    wire.StartOrder(
                        order, names, None, options.override_quorum, options.break_lock, override=options.override
                    )
                )
        raise Failure(
            REFUSED,
            f"this needs the role {needed}, and you are {role} here. Roles are set in `policy.access` of the "
            "inventory.",
            "to see what it would do, run the same command with --plan",
        )


async def ask_plan(client: EngineClient, request: wire.PlanOrder) -> Plan:
    """Request the plan of an order. This may take a while, because the engine may query nodes and services."""
    live = LiveLine()
    live.show(f"planning for {len(request.nodes)} {'node' if len(request.nodes) == 1 else 'nodes'}")
    try:
        return await client.plan(request, lambda text: live.show(clean(text)))
    finally:
        live.clear()


async def _plan(settings: Settings, order: Order, node_set: str, options: OrderOptions) -> Plan:
    """Return the plan. Close the connection before asking the user: the answer may take hours, and ctrl-c must work."""
    async with engine(settings) as client:
        fresh = await client.ask(wire.RefreshInventory())  # the set may name new nodes, racks or tags
        names = pick(node_set, fresh.nodes if isinstance(fresh, wire.Snapshot) else client.welcome.nodes)
        check_override(client, options)
        if not options.plan:
            await check_role(settings, client.welcome.role, order, names, options)
        to_start = not (options.plan or options.break_lock)
        return await ask_plan(client, wire.PlanOrder(order, names, None, to_start, options.choice, options.unattended))


async def _start(
    settings: Settings,
    request: wire.StartOrder | wire.RetryOperation,
    plan: Plan,
    options: OrderOptions,
    node_json: NodeJson,
    started: list[OperationRecord],
) -> int | wire.PlanChanged:
    """Start and follow the operation, and keep its last record in `started`. Return the exit code, or the new plan."""
    async with engine(settings, notices=False) as client:
        watcher = Watcher(client)
        await watcher.begin()
        reply = await client.ask(msgspec.structs.replace(request, attached=not options.detach))
        if isinstance(reply, wire.PlanChanged):
            return reply
        record = expect(reply, wire.OperationReply).operation
        if options.detach:
            for text in waits(record):
                note(text)
            return _print_detached(record, options.as_json)
        try:
            record, situation = await follow_on(settings, watcher, record, unattended=options.unattended)
        finally:
            started.append(watcher.operations.get(record.number, record))
    return print_outcome(record, plan, situation, node_json, options.as_json)


async def follow_on(
    settings: Settings, watcher: Watcher, record: OperationRecord, *, unattended: bool = False
) -> tuple[OperationRecord, NextStepAdvisor]:
    """As `follow`, with the site's situation. If the engine stops, wait for the next one, which continues the
    operation. After a crash, start it."""
    async with contextlib.AsyncExitStack() as stack:
        for ends in itertools.count(1):
            try:
                ended = await follow(watcher, record, unattended=unattended)
                failed = [row.node for row in ended.nodes if row.state is OperationState.FAILED]
                return ended, await watcher.checked_situation(failed)
            except EngineUnreachableError as lost:
                if ends > MOST_ENDS:
                    raise
                crashed = not watcher.client.dismissed
                if crashed and (remote := settings.remote) is not None:
                    what = f"the connection to {remote.host} was lost. Reconnecting to follow"
                else:
                    what = "the engine has exited. Waiting for the next engine, which will resume"
                note(f"plasmatui: {what} operation {record.number}.")
                try:
                    following = (
                        engine(settings, read_only=not unattended, notices=False)
                        if crashed
                        else await restarted(settings, read_only=not unattended)
                    )
                    client = await stack.enter_async_context(following)
                except EngineUnreachableError:
                    raise lost from None
            watcher = Watcher(client)
            await watcher.begin()
            record = await one_operation(client, record.number)
    raise AssertionError("it returns or raises")


def _print_detached(record: OperationRecord, as_json: bool) -> int:
    if as_json:
        nodes = {node.node: {"ok": True, "state": node.state, "error": None} for node in record.nodes}
        print_json({"operation": record.number, "nodes": nodes})
    else:
        result(f"operation {record.number} started")
        note(f"follow it with: plasmatui ops follow {record.number}")
    return DONE


async def one_operation(client: EngineClient | Records, number: int) -> OperationRecord:
    """Return the record of operation `number`.

    Raises:
        Failure: the engine knows no such operation.
    """
    reply = expect(await client.ask(wire.ListOperations(limit=1, number=number)), wire.Operations)
    for record in reply.operations:
        if record.number == number:
            return record
    raise Failure(USAGE, f"no operation {number}", "plasmatui ops list")
