"""Run the benches of docs/performance.md, and write its table anew: `python -m tests.bench.page`.

All figures of the page then come from one run, on the machine and under the load that it names.
"""

from __future__ import annotations

import asyncio
import os
import platform
import re
import subprocess
import sys
import traceback
from dataclasses import replace
from functools import partial
from pathlib import Path

from tests.bench import cockpit, replay
from tests.bench.__main__ import BENCHES, cancel_on_signals
from tests.bench.report import Figure, Report, child_cpu, median

PAGE = Path(__file__).parents[2] / "docs/performance.md"
COCKPIT = "cockpit of 1000 nodes"

ROWS = {
    "command": {
        "power status, 64 BMCs, engine running": "`power status`, 64 BMCs, engine running",
        "power status, 64 BMCs, no engine yet": "the same, engine not running: CPU time",
        "power status, 1000 BMCs, engine running": "`power status`, 1000 BMCs, engine running",
        "power status, 1000 BMCs, no engine yet": "the same, engine not running: CPU time",
    },
    "run": {"run of echo: CPU per node": "`run` of `echo`: CPU time for each node"},
    "help": {
        "--help, CPU": "`--help`: CPU time",
        "completion among 1000 nodes, CPU": "complete a name among 1000 nodes: CPU time",
    },
    "start": {"start to first frame, CPU": "open the screen, engine running: CPU time"},
    "cockpit": {
        f"{COCKPIT}: to the power of all nodes": "1000 nodes: from the engine's start until all power states are known",
        f"{COCKPIT}, at rest: engine": "at rest: engine's CPU",
        f"{COCKPIT}, at rest: engine's memory": "at rest: engine's memory",
        f"{COCKPIT}, at rest: key to paint p99": "at rest: key to paint",
        f"{COCKPIT}, 200 boot at once: engine": "200 of them boot: engine's CPU",
        f"{COCKPIT}, 200 boot at once: engine's memory": "200 of them boot: engine's memory",
        f"{COCKPIT}, 200 boot at once: key to paint p99": "200 of them boot: key to paint",
    },
    "bad-link": {
        "the 13 keys of :mark node005": "200 nodes at 120x40: output for typing `:mark node005`",
        "a change of view at 120x40, the dearest": "output for a change of view, at most",
        "key at 256 kbit/s and 150 ms while 16 nodes boot: p99": "key to paint at 256 kbit/s while 16 nodes boot",
    },
    "tcp": {"16 TCP consoles: CPU per MB": "16 TCP consoles at full rate: CPU time per MB"},
    "sol": {"6 SOL consoles, 3 % loss: CPU per MB": "6 SOL consoles, 3 % packet loss: CPU time per MB"},
    "consoles": {
        "64 consoles at 11.5 kB/s, 3 % loss: engine's CPU": "64 of them, with no line lost: engine's CPU",
    },
    "replay": {
        "replay of 1 M lines, 100 machines": "`replay` of a million log lines of 100 machines",
        "replay of 1 M lines, 100 machines: memory": "the same: memory",
        "replay of 1 M lines, 100 machines: CPU of a second run": "the same files again: CPU time",
    },
    "replay-console": {"replay of 1 M console lines: CPU": "`replay` of a million console lines: CPU time"},
    "kubernetes": {"CPU of one poll, 1000 nodes and 1900 pods": "poll Kubernetes, 1000 nodes and 1900 pods: CPU time"},
    "updates": {
        "update of 1000 nodes: CPU for each": "update of 1000 nodes on a used journal, for each node: CPU time",
        "update of 1000 nodes: written for each": "the same: written",
        "update of 1000 nodes: sent for each": "the same: sent to a client",
    },
    "year": {
        "after 365 days: memory": "after a year of daily updates of 100 nodes: memory",
        "after 365 days: disk": "the same: disk, with reduced limits",
        "after 365 days: CPU of start": "the same: the engine's start, CPU time",
        "after 365 days: CPU of nodes": "the same: `nodes`, CPU time",
    },
    "initrds": {"300 MB to 64 clients: CPU time": "`serve` sends 300 MB to each of 64 clients: CPU time"},
}
"""By bench: the name of a figure, and its words on the page."""

SHORTER = {
    "cockpit": partial(cockpit.cockpit, storms=False),
    "replay": partial(replay.large_logs, racks=replay.RACKS[:1]),
}
"""Long benches without the parts that have no row."""


YARDSTICK = """
import json, re
for number in range(200_000):
    line = json.dumps({"node": f"node{number % 1000:03}", "count": number})
    re.search(r"node(\\d+)", json.loads(line)["node"])
"""
"""A fixed piece of Python for the rows without a peer. Other figures are compared with it, so it must not change."""
BARE = "import asyncio, sqlite3, ssl; print(open('/proc/self/status').read().split('VmRSS:')[1].split()[0])"
CELLS = 120 * 40


def yardsticks() -> dict[str, tuple[str, float]]:
    """Measure what a figure without a peer is compared with now, by its unit."""
    seconds = median([child_cpu([sys.executable, "-c", YARDSTICK]) for _ in range(3)])
    kilobytes = int(subprocess.run([sys.executable, "-c", BARE], capture_output=True, check=True).stdout)
    return {
        "s": ("yardstick", seconds),
        "ms": ("yardstick", seconds * 1000),
        "%": ("yardstick every 10 s", seconds * 10),
        "MB": ("bare Python", kilobytes / 1024),
        "B": ("a byte for each cell", CELLS),
    }


def beside_yardstick(figure: Figure, sticks: dict[str, tuple[str, float]]) -> Figure:
    if figure.reference or figure.unit not in sticks:
        return figure
    return replace(figure, beside=sticks[figure.unit][0], reference=sticks[figure.unit][1])


def amount(value: float, unit: str) -> str:
    return f"{float(f'{value:.3g}'):,g} {unit}"


def table(figures: dict[str, Figure]) -> str:
    lines = ["| Bench | Measured | plasmatui | Beside it | Ratio |", "|---|---|---|---|---|"]
    for bench, rows in ROWS.items():
        for index, (name, words) in enumerate(rows.items()):
            if (figure := figures.get(name)) is None:
                print(f"not measured, so left out: {name}")  # noqa: T201
                continue
            peer = f"{figure.beside}: {amount(figure.reference, figure.unit)}" if figure.ratio else ""
            ratio = f"{float(f'{figure.ratio:.2g}'):g}" if figure.ratio else ""
            cells = ("" if index else f"`{bench}`", words, amount(figure.value, figure.unit), peer, ratio)
            lines.append(f"| {' | '.join(cells)} |".replace("|  ", "| "))
    return "\n".join(lines) + "\n"


async def measure() -> str:
    """Return the section of the page: the machine, and the table."""
    cancel_on_signals()
    figures, loads = {}, []
    for bench in ROWS:
        loads.append(os.getloadavg()[0])
        report = Report()
        try:
            await (BENCHES | SHORTER)[bench](report)
        except Exception:  # its rows are left out, and named; the others are kept
            traceback.print_exc()
        sticks = await asyncio.to_thread(yardsticks)
        figures |= {figure.name: beside_yardstick(figure, sticks) for figure in report.figures}
    machine = (
        f"One run on {os.cpu_count()} cores with Python {platform.python_version()}. "
        f"The median load between the benches was {median(loads):.1f}."
    )
    return f"## Figures\n\n{machine}\n\n{table(figures)}\n"


if __name__ == "__main__":
    section = asyncio.run(measure())
    PAGE.write_text(re.sub(r"(?ms)^## Figures\n.*?(?=^## )", lambda _: section, PAGE.read_text()))
