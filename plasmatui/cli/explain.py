"""`plasmatui explain`: explain a finding or an operation's error."""

from __future__ import annotations

import click

from plasmatui.base.manual_pages import finding_page
from plasmatui.cli.failure import DONE, USAGE, Failure
from plasmatui.cli.output import clean, note, print_json, result
from plasmatui.cli.settings import NoInventoryError, Settings, find_inventory
from plasmatui.inventory.near import close_to
from plasmatui.model.catalogue import Entry, entries


def _complete(_ctx: click.Context, _param: click.Parameter, typed: str) -> list[str]:
    return [entry.id for entry in entries() if entry.id.startswith(typed)]


def own_findings(settings: Settings) -> tuple[Entry, ...]:
    """Return the findings of the site, if there is an inventory. Warn of bad entries."""
    from plasmatui.watch.console.own_findings import read_own_findings

    if settings.sim is not None or settings.remote is not None:
        return ()
    try:
        own = read_own_findings(find_inventory(settings.inventory))
    except NoInventoryError:
        return ()
    for problem in own.problems:
        note(f"plasmatui: warning: {clean(problem)}")
    return own.entries


@click.command()
@click.argument("finding", metavar="FINDING", shell_complete=_complete)
@click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")
@click.pass_obj
def explain(settings: Settings, finding: str, as_json: bool) -> int:
    """Explain a finding or an error, and say what to do."""
    known = {entry.id: entry for entry in entries()}
    page = finding_page(finding)
    way_there = f"plasmatui help troubleshooting {finding}"
    if finding not in known:
        known |= {entry.id: entry for entry in own_findings(settings)}
        page = "findings.yaml beside the inventory"
        way_there = page
    if (entry := known.get(finding)) is None:
        hint = close_to(finding, tuple(known)) or f"; there are: {' '.join(known)}"
        raise Failure(USAGE, f"no finding {finding!r}{hint}")
    if as_json:
        kind = {"id": entry.id, "severity": entry.severity, "cause": entry.cause, "remedy": entry.remedy}
        print_json({**kind, "recognised": entry.seen, "example": list(entry.lines), "page": page})
        return DONE
    result(f"{entry.id} ({entry.severity})\ncause:  {entry.cause}\nremedy: {entry.remedy}")
    lines = (f"    {clean(line)}" for line in entry.lines)
    result("\n".join((f"seen by: {clean(entry.seen)}", *lines, f"page:   {way_there}")))
    return DONE
