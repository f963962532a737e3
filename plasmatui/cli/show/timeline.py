"""`plasmatui timeline`: show the boots of a node by stage, and why they stopped."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from typing import Any

import click

from plasmatui.cli.completion import complete_node
from plasmatui.cli.engine_link import engine, expect, run_async
from plasmatui.cli.failure import DONE
from plasmatui.cli.output import clean, coloured, print_json, result
from plasmatui.cli.sets import pick_one
from plasmatui.cli.settings import Settings
from plasmatui.cli.times import at_option, past_of
from plasmatui.model import wire
from plasmatui.model.boot import BootTimeline
from plasmatui.report import boot as report
from plasmatui.report.glyphs import PLAIN_GLYPHS
from plasmatui.report.lines import TextLine, text_line


@click.command()
@click.argument("node", metavar="NODE", shell_complete=complete_node)
@click.option(
    "--limit",
    type=click.IntRange(1, 100),
    metavar="N",
    default=1,
    show_default=True,
    help="Boots to show, newest first.",
)
@click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")
@at_option
@click.pass_obj
def timeline(settings: Settings, node: str, limit: int, as_json: bool, at: str | None) -> int:
    """Show the boots of NODE by stage, and why one stopped."""
    return run_async(_timeline(settings, node, limit, as_json, past_of(at) if at is not None else 0.0))


async def _timeline(settings: Settings, node: str, limit: int, as_json: bool, at: float) -> int:
    async with engine(settings, read_only=True) as client:
        name = pick_one(node, client.welcome.nodes)
        body = wire.AskTimelineAt(name, at, limit) if at else wire.AskTimeline(name, limit)
        reply = expect(await client.ask(body), wire.Timelines)
    if as_json:
        answer = {"ok": True, "boots": [as_data(boot) for boot in reply.timelines], "error": None}
        print_json({"nodes": {name: answer}})
    elif reply.timelines:
        result("\n\n".join(as_text(boot, at or time.time()) for boot in reply.timelines))
    else:
        result(f"{name}: no boot seen yet")
    return DONE


def as_data(boot: BootTimeline) -> dict[str, Any]:
    """Return a boot for `--json`."""
    import msgspec

    data: dict[str, Any] = msgspec.to_builtins(boot)
    del data["node"]
    return data


def as_text(boot: BootTimeline, now: float, write: Callable[[Iterable[TextLine]], str] = coloured) -> str:
    """Return a boot as text. `write`: `coloured`, or `plain` to save time where colours are not shown."""
    lines = [text_line(*report.boot_headline(boot)), *report.boot_finding_lines(PLAIN_GLYPHS, boot, evidence=False)]
    return f"{clean(boot.node)}{write([*lines, *report.stage_lines(PLAIN_GLYPHS, now, boot, evidence=False)])}"
