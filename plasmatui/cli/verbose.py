"""`-v`: print exchanges with nodes, BMCs and services on standard error."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

import click

from plasmatui.cli.output import clean, note
from plasmatui.client.errors import EngineError
from plasmatui.model.access import role_of_request
from plasmatui.model.exchange import AskTrace, Exchange, Exchanges, FollowTrace
from plasmatui.trace.lines import exchange_text

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from plasmatui.client import EngineClient
    from plasmatui.model.wire import ReplyBody


def print_exchange(exchange: Exchange) -> None:
    if sys.stderr.isatty():
        sys.stderr.write("\r\x1b[K")  # removes a line of progress
    click.echo(exchange_text(exchange), err=True)


async def failed_exchanges(ask: Callable[[AskTrace], Awaitable[ReplyBody]], number: int) -> tuple[Exchange, ...]:
    """Return the exchanges of an operation's failed steps, or say why there are none."""
    try:
        reply = await ask(AskTrace(number))
    except EngineError as error:
        note(clean(f"plasmatui: -v is ignored: {error.problem.message}"))
        return ()
    assert isinstance(reply, Exchanges)
    if not reply.exchanges:
        note(f"plasmatui: operation {number} has no failed step with stored requests")
    return reply.exchanges


async def follow_trace(client: EngineClient) -> None:
    """Print the exchanges that this client causes from now on. Without the role for it, the command still runs."""
    needed = role_of_request(FollowTrace())
    if not client.welcome.role.covers(needed):
        note(f"plasmatui: -v is ignored, because it needs the role {needed}")
        return
    client.on_exchange = print_exchange
    await client.ask(FollowTrace())
