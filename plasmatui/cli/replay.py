"""`plasmatui replay`: timelines and findings from logs, consoles and bundles. Needs no engine."""

from __future__ import annotations

import gc
import re
import sys
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from plasmatui.cli.explain import own_findings
from plasmatui.cli.failure import DONE, USAGE, Failure
from plasmatui.cli.output import LiveLine, clean, coloured, note, print_json, result
from plasmatui.cli.settings import Settings
from plasmatui.model.boot import BootTimeline, Evidence, StageSpan
from plasmatui.model.node import Finding
from plasmatui.report import boot as report
from plasmatui.report.finding import (
    SHORT_EVIDENCE_LINES,
    finding_lines,
    label_column_width,
    log_name_and_message,
    short_evidence_lines,
)
from plasmatui.report.glyphs import PLAIN_GLYPHS
from plasmatui.report.lines import TextLine, text_line, to_plain_text

if TYPE_CHECKING:
    from plasmatui.watch.identity import NodeIdentity

_PLACE = re.compile(r"(.+?):(\d+): ?(.*)", re.DOTALL)
_FIRST = 10
"""Boots shown before all logs are read."""


@click.command()
@click.argument("files", nargs=-1, metavar="[FILE|DIR]...", type=click.Path(path_type=Path, allow_dash=True))
@click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")
@click.option("--no-cache", is_flag=True, help="Read all logs again, and store no results.")
@click.option(
    "--good",
    multiple=True,
    metavar="FILE",
    type=click.Path(path_type=Path),
    help="The console of a successful boot. Its lines are not shown as suspicious.",
)
@click.pass_obj
def replay(
    settings: Settings, files: tuple[Path, ...], as_json: bool, no_cache: bool, good: tuple[Path, ...] = ()
) -> int:
    """Show from logs how far boots got, and why they stopped.

    Reads DHCP, TFTP and web server logs, serial consoles, installation output, and bundles. Files may be compressed, or
    in directories or archives. Without a FILE, or with "-", it reads standard input, such as a pasted console. Needs no
    engine and no inventory. With `-i`, machines have the names of the inventory.
    """
    from plasmatui.offline.logs import examine
    from plasmatui.watch.bundle.bundle import BundleError
    from plasmatui.watch.bundle.cache import NO_CACHE, user_cache

    if not files and sys.stdin.isatty():
        note("Paste a log or a console, then press enter and ctrl+d.")
    warnings: list[str] = []
    wait = _Wait()
    gc.disable()  # hundreds of thousands of objects are made, and no cycles of them
    try:
        boots = examine(
            files or (Path("-"),),
            sys.stdin.buffer,
            wait.say,
            warnings.append,
            _identities(settings),
            wait if sys.stderr.isatty() else None,
            NO_CACHE if no_cache else user_cache(),
            good,
            own_findings(settings),
        )
    except BundleError as error:
        raise Failure(USAGE, str(error)) from error
    finally:
        gc.enable()
        wait.line.clear()
    for warning in warnings:
        note(f"plasmatui: warning: {clean(warning)}")
    if as_json:
        print_json({"nodes": {node: as_data(timelines[-1]) for node, timelines in boots.items()}})
    else:
        write = coloured if sys.stdout.isatty() else to_plain_text
        texts = [
            _as_text(boot, write, last=boot is timelines[-1]) for timelines in boots.values() for boot in timelines
        ]
        result("\n\n".join(texts) or "Nothing seen.")
    return DONE


def _as_text(boot: BootTimeline, write: Callable[[Iterable[TextLine]], str], *, last: bool) -> str:
    """Return a boot with all its evidence: there is no other view that would show the rest."""
    lines = [text_line(*report.replayed_boot_headline(boot, last=last))]
    for finding in boot.findings:
        width = label_column_width(
            (f"{finding.id}:", *(log_name_and_message(line)[0] for line in finding.evidence[:SHORT_EVIDENCE_LINES]))
        )
        first = finding_lines(PLAIN_GLYPHS, finding)
        lines += [
            *first,
            *(
                line
                for line in short_evidence_lines(finding.evidence[SHORT_EVIDENCE_LINES:], width)
                if line not in first
            ),
        ]
    return f"{clean(boot.node)}{write([*lines, *report.stage_lines(PLAIN_GLYPHS, None, boot, evidence=False)])}"


class _Wait:
    """Shows the newest boots and the progress while large logs are read."""

    def __init__(self) -> None:
        self.line = LiveLine()
        self.progress = self.line.show

    def say(self, text: str) -> None:
        self.line.clear()
        note(clean(text))

    def first(self, boots: Mapping[str, BootTimeline]) -> None:
        ordered = sorted(boots.values(), key=lambda boot: (not boot.findings, -(boot.begin or 0.0)))
        note("The newest boots, while the rest is read:")
        for boot in ordered[:_FIRST]:
            why = f": {boot.findings[0].cause}" if boot.findings else ""
            note(f"  {clean(boot.node)}: {boot.outcome}, reached {boot.reached or 'nothing'}{clean(why)}")
        if len(ordered) > _FIRST:
            note(f"  and {len(ordered) - _FIRST} more")


def _identities(settings: Settings) -> tuple[NodeIdentity, ...]:
    """Return the machines of the inventory given with `-i`."""
    if settings.inventory is None:
        return ()
    from plasmatui.cli.inventories import load_inventory
    from plasmatui.watch.identity import identity_of

    return tuple(identity_of(node) for node in load_inventory(settings).nodes.values())


def as_data(boot: BootTimeline) -> dict[str, Any]:
    """Return a boot for `--json`."""
    return {
        "reached": boot.reached,
        "outcome": boot.outcome,
        "finished": boot.finished,
        "boot": boot.number,
        "stages": [_stage_data(span) for span in boot.stages],
        "findings": [_finding_data(finding) for finding in boot.findings],
    }


def _stage_data(span: StageSpan) -> dict[str, Any]:
    return {
        "stage": span.stage,
        "state": span.state,
        "begin": span.begin,
        "end": span.end,
        "bytes": span.bytes,
        "percent": span.percent,
        "tries": span.tries,
        "inferred": span.inferred,
        "evidence": [_place(evidence) for evidence in span.evidence],
    }


def _place(evidence: Evidence) -> dict[str, Any]:
    return {"file": evidence.file, "line": evidence.line, "text": evidence.text}


def _finding_data(finding: Finding) -> dict[str, Any]:
    evidence = []
    for text in finding.evidence:
        found = _PLACE.match(text)
        if found is not None:
            evidence.append({"file": found[1], "line": int(found[2]), "text": found[3]})
    return {
        "id": finding.id,
        "severity": finding.severity,
        "cause": finding.cause,
        "remedy": finding.remedy,
        "evidence": evidence,
    }
