"""`plasmatui pin`: show the certificates of all Redfish BMCs, and pin them in the inventory."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

import click

from plasmatui.cli.completion import complete_set
from plasmatui.cli.engine_link import refresh_running_engine, require_writable, run_async
from plasmatui.cli.failure import USAGE, Failure, code_of_results
from plasmatui.cli.inventories import load_inventory
from plasmatui.cli.output import LiveLine, clean, note, result, table, verbatim
from plasmatui.cli.sets import ALL, fold, pick
from plasmatui.cli.settings import Settings

if TYPE_CHECKING:
    from plasmatui.inventory.inventory import Inventory
    from plasmatui.offline.discovery import PresentedCertificate

NEW, CHANGED, SILENT = "to pin", "CHANGED", "no answer"


@click.command()
@click.argument("node_set", metavar="[SET]", default=ALL, required=False, shell_complete=complete_set)
@click.option("--write", "write_it", is_flag=True, help="Change the inventory.")
@click.option("--replace", is_flag=True, help="Also replace pins whose BMCs now show another certificate.")
@click.pass_obj
def pin(settings: Settings, node_set: str, write_it: bool, replace: bool) -> int:
    """Show the certificates of the Redfish BMCs of SET, and pin those that no CA vouches for.

    Does not log in. Whoever answers now is trusted from then on, so use a trusted network, or compare the fingerprints
    with the BMCs' web pages.
    """
    if write_it:
        require_writable(settings)
    inventory = load_inventory(settings)
    bmcs = {node: inventory.bmcs.get(node) for node in pick(node_set, tuple(inventory.nodes.values()))}
    nodes = [node for node, bmc in bmcs.items() if bmc and "redfish" in (bmc.driver, bmc.fallback) and bmc.tls]
    if not nodes:
        raise Failure(USAGE, "none of these nodes has a BMC with Redfish over TLS")
    shown = run_async(_fetch(inventory, nodes))
    states = {node: _state(inventory.bmcs[node].verify_tls, shown.get(node)) for node in nodes}
    rows = [
        (node, states[node], *((one.expires, one.subject, one.fingerprint) if (one := shown.get(node)) else ("",) * 3))
        for node in nodes
    ]
    result(table(("NODE", "STATE", "EXPIRES", "SUBJECT", "FINGERPRINT"), rows))
    addresses = Counter(pin for pin, _ in {(one.fingerprint, inventory.bmcs[n].address) for n, one in shown.items()})
    if shared := [node for node, one in shown.items() if addresses[one.fingerprint] > 1 and not one.trusted]:
        note(
            f"{fold(shared)} share a certificate, so anyone who owns such a BMC may have its key. Give each BMC its "
            "own certificate."
        )
    changed = [node for node in nodes if states[node] == CHANGED and not replace]
    if changed:
        note(f"{fold(changed)}: a different certificate is pinned, and that pin is kept. To replace it, add --replace")
    pins = {node: shown[node].fingerprint for node in nodes if states[node] in (NEW, CHANGED) and node not in changed}
    if pins:
        _edit(inventory, pins, write_it)
    if pins and write_it:
        run_async(refresh_running_engine(settings))
    return code_of_results(len(changed) + len(nodes) - len(shown), len(nodes))


def _state(verify: bool | str, shown: PresentedCertificate | None) -> str:
    from plasmatui.base.tls import is_pin

    if shown is None:
        return SILENT
    if is_pin(verify):
        return (
            "pinned" if str(verify).lower().removeprefix("sha256:").replace(":", "") in shown.fingerprint else CHANGED
        )
    if isinstance(verify, str):
        return "has a CA file"
    return "trusted" if verify and shown.trusted else NEW


async def _fetch(inventory: Inventory, nodes: list[str]) -> dict[str, PresentedCertificate]:
    from plasmatui.offline.discovery import certificates

    line = LiveLine()
    try:
        return await certificates(
            inventory,
            nodes,
            lambda done: line.show(f"queried {done} of {len(nodes)} BMCs"),
            lambda why: note(clean(why)),
        )
    finally:
        line.clear()


def _edit(inventory: Inventory, pins: dict[str, str], write_it: bool) -> None:
    from plasmatui.inventory.text.edit import EditError, Editor

    line = LiveLine()
    try:
        editor = Editor(inventory.path)
        for done, (node, fingerprint) in enumerate(pins.items()):
            line.show(f"{done} of {len(pins)} pins prepared")
            editor.set_bmc_setting(node, "verify_tls", fingerprint)
        line.clear()
        edit = editor.edit()
        verbatim(edit.diff().rstrip("\n"))
        if write_it:
            edit.apply()
    except EditError as error:
        line.clear()
        raise Failure(USAGE, str(error)) from None
    note(f"{clean(str(inventory.path))} was {'updated' if write_it else 'not changed; add --write to update it'}")
