"""`plasmatui logs`: print and follow log lines of the boot servers and consoles."""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING

import click

from plasmatui import units
from plasmatui.cli.completion import complete_set
from plasmatui.cli.engine_link import engine, expect, run_async
from plasmatui.cli.failure import DONE
from plasmatui.cli.output import clean, note, painted, print_json, verbatim
from plasmatui.cli.sets import pick
from plasmatui.cli.settings import Settings
from plasmatui.cli.show.duplicate_log_lines import SharedLogs
from plasmatui.cli.times import moment_of
from plasmatui.client.errors import EngineUnreachableError
from plasmatui.model import wire
from plasmatui.model.boot import LogFilter, LogLine
from plasmatui.report.log_fields import colour_log_fields

if TYPE_CHECKING:
    import asyncio

    from plasmatui.client import EngineClient

KINDS = ("dhcp", "tftp", "http", "console")

PAGE = 1000
"""Lines per request."""

TAIL = 200
"""Lines shown if neither a number nor a time is given."""


def _complete(ctx: click.Context, param: click.Parameter, typed: str) -> list[str]:
    return [*(kind for kind in KINDS if kind.startswith(typed)), *complete_set(ctx, param, typed)]


@click.command()
@click.argument("words", metavar="[dhcp|tftp|http|console] [SET]", nargs=-1, shell_complete=_complete)
@click.option("-f", "--follow", is_flag=True, help="Keep printing new lines, until ctrl-c.")
@click.option("--since", metavar="T", help="Only lines since T: a duration (90s, 10m, 2h), 14:30 or a date.")
@click.option("--grep", metavar="PATTERN", default="", help="Only lines that match this regular expression.")
@click.option(
    "-n",
    "--lines",
    type=click.IntRange(0, 1_000_000),
    metavar="N",
    help=f"Start with the last N lines ({TAIL} without --since).",
)
@click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")
@click.pass_obj
def logs(
    settings: Settings,
    words: tuple[str, ...],
    follow: bool,
    since: str | None,
    grep: str,
    lines: int | None,
    as_json: bool,
) -> int:
    """Print server logs and console output.

    Prints all four logs unless you name one. Without SET, includes lines that belong to no node. For the output of a
    failed update, use `plasmatui ops log NUMBER NODE`.
    """
    if follow and as_json:
        raise click.UsageError("--json and --follow cannot be used together")
    kinds, rest = (words[:1], words[1:]) if words and words[0] in KINDS else ((), words)
    if len(rest) > 1:
        raise click.UsageError(f"expected at most a kind ({', '.join(KINDS)}) and a node set, found {' '.join(words)}")
    begin = moment_of("--since", since) if since else 0.0
    wanted = LogFilter(kinds=kinds, include=grep, since=begin)
    limit = lines if lines is not None else 1_000_000 if since else TAIL
    return run_async(_logs(settings, wanted, rest[0] if rest else None, limit, follow, as_json))


async def _logs(
    settings: Settings, wanted: LogFilter, node_set: str | None, limit: int, follow: bool, as_json: bool
) -> int:
    import asyncio

    import msgspec

    async with engine(settings, read_only=True) as client:
        if node_set is not None:
            wanted = msgspec.structs.replace(wanted, nodes=pick(node_set, client.welcome.nodes))
        coming: deque[wire.LogLines] = deque()
        news = asyncio.Event()
        if follow:

            def take(pushed: wire.LogLines) -> None:
                coming.append(pushed)
                news.set()

            client.on_logs = take
            client.on_lost = lambda _: news.set()
            await client.ask(wire.FollowLogs(wanted))
        shared, seen = SharedLogs(), set[int]()
        past = await _past(client, wanted, limit, shared, seen)
        if wanted.since and len(past) < limit:
            past = shared.once(await _old(client, wanted, limit - len(past))) + past
        elif wanted.include and not past:
            note("Nothing found in the lines that the engine keeps. Search the files further back: --since 3h")
        elif not past:
            note("No lines yet. `logs:` in the inventory names the logs of DHCP, TFTP and HTTP servers")
        if as_json:
            print_json({"lines": [msgspec.to_builtins(line) for line in past]})
            return DONE
        for line in past:
            verbatim(_text(line))
        if follow:
            await _follow(client, coming, news, shared, seen)
    return DONE


async def _past(
    client: EngineClient, wanted: LogFilter, limit: int, shared: SharedLogs, seen: set[int]
) -> list[LogLine]:
    """Return the last matching lines, in the order of their times. Add the numbers of all that were read to `seen`."""
    found: deque[LogLine] = deque()
    seq = 0
    while len(found) < limit:
        ask = wire.ListLogs(wanted, seq=seq, limit=min(PAGE, limit - len(found)))
        page = expect(await client.ask(ask), wire.LogPage)
        seen.update(line.seq for line in page.lines)
        found.extendleft(reversed(shared.once(page.lines)))
        if not page.more or not page.lines:
            break
        seq = page.lines[0].seq
    return sorted(found, key=lambda line: line.wall)


async def _old(client: EngineClient, wanted: LogFilter, limit: int) -> list[LogLine]:
    """Return lines from the log files that are older than those kept by the engine."""
    reply = expect(await client.ask(wire.ListOldLogs(wanted, limit=limit)), wire.OldLogs)
    for text in reply.notes:
        note(clean(text))
    return list(reply.lines)


async def _follow(
    client: EngineClient, coming: deque[wire.LogLines], news: asyncio.Event, shared: SharedLogs, seen: set[int]
) -> None:
    note("following; press ctrl-c to stop")
    while True:
        await news.wait()
        news.clear()
        while coming:
            pushed = coming.popleft()
            if pushed.skipped:
                note(f"{pushed.skipped} lines were skipped, because this terminal is too slow")
            for line in shared.once([line for line in pushed.lines if line.seq not in seen]):
                verbatim(_text(line))
        if client.lost is not None:
            raise EngineUnreachableError(f"the connection to the engine ended: {client.lost}")


def _text(line: LogLine) -> str:
    role = {"error": "role-error", "warning": "role-warning"}.get(line.severity)
    text = clean(line.text)
    return painted(
        (
            (f"{units.clock(line.wall, millis=True)}  {line.kind:<7}  ", "role-muted"),
            (f"{clean(line.node or '-'):<10}  ", ""),
            *([(text, role)] if role else colour_log_fields(text)),
        )
    )
