"""A plan in a few lines: one sentence, and then only what is unusual. Dialogs and `--plan` begin with these lines;
`decision` has all the rest. What destroys data is always among them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from typing import Final

from plasmatui.inventory.ranges import fold
from plasmatui.model.consequences import Consequences, LossKind, Reboot, WayBack, Work
from plasmatui.model.operation import BootDeviceOrder, BootOrder, NodePlan, Plan, RollbackOrder
from plasmatui.model.orders.own import OwnOrder
from plasmatui.model.progress import estimate_of_plan, rounded_time
from plasmatui.model.system import flake_of
from plasmatui.model.words import Power, without_node
from plasmatui.report import decision
from plasmatui.report.decision import Row
from plasmatui.report.glyphs import Glyphs
from plasmatui.report.lines import TextLine, text_line
from plasmatui.report.operation import order_words

_SENTENCES: Final = {
    "install": "Install NixOS on {}",
    "provision": "Boot the installer on {} and install",
    "add": "Install {} and join the running cluster",
    "reprovision": "Drain, wipe and reinstall {}",
    "replace": "Replace {} with a new installation",
    "decommission": "Remove {} from the cluster for good",
    "backup": "Back up {}",
    "restore": "Restore {} from a backup",
    "recover-cluster": "Restore the cluster from a backup, on {}",
    "identify": "Switch the identify light of {}",
    "accept": "Accept the new hardware of {}",
    "restart-bmc": "Restart the BMC of {}",
    "set-bios": "Set the BIOS settings of {}",
    "set-bmc-password": "Change the BMC password of {}",
    "certs-rotate": "Rotate the certificates of {}",
    "sshkeys-rotate": "Rotate the SSH key on {}",
}
"""By the tag of an order. The others are their own verbs: "Update node04"."""

_BOOTS: Final = ("power", "boot", "reboot", "install", "provision", "add", "reprovision", "replace")
"""Orders whose sentence already says that the machine boots."""

_NAMES = 60
"""Characters of a node set from which on the sentence only counts its nodes."""


def brief_lines(glyph: Glyphs, plan: Plan, *, every_disk: bool = False) -> list[TextLine]:
    """Return the lines. Their number does not grow with that of the nodes, unless `every_disk` is named."""
    taking = [node for node in plan.nodes if not node.skipped]
    count = len(taking)
    notes = [(node.node, without_node(note, node.node)) for node in taking for note in node.notes]
    left_out = [(node.node, without_node(node.skipped, node.node)) for node in plan.nodes if node.skipped]
    flake, rolling = flake_of(plan.order), any(node.consequences.waves > 1 for node in taking)
    rows: list[Row] = [
        *([_sentence(plan, taking)] if taking else []),
        *decision.refused_rows(glyph, plan),
        *_after("Erases ", decision.disk_rows(taking, alone=len(plan.nodes) == 1, whole=every_disk), "bold role-error"),
        *_after("Loses ", decision.loss_rows(taking, without=LossKind.VOTE), "role-warning"),
        *decision.interrupted_rows(glyph, taking),
        *_effects(glyph, plan, taking),
        *_grouped(
            taking,
            lambda known: _way_back(known, rolling=rolling),
            "bold role-error" if decision.lacks_way_back(taking) else "",
        ),
        *_quorum(glyph, plan, taking),
        *_after("Left out: ", decision.by_kind(left_out, "role-warning", None), "role-warning"),
        *decision.by_kind(notes, "role-warning", count),
        *([(note, "role-warning")] for note in plan.notes if note not in plan.routine),
    ]
    unusual = {
        "This edits the inventory file.": any(node.diff for node in taking),
        f"You have locked it yourself: {plan.own_locks}": plan.own_locks,
        f"The flake has uncommitted changes: {flake}": flake is not None and flake.dirty,
    }
    rows += [[(text, "role-warning")] for text, applies in unusual.items() if applies]
    return [text_line(*row, hang=2) for row in rows]


def _after(words: str, rows: list[Row], style: str) -> list[Row]:
    return [[(words, style), *row] for row in rows]


def _sentence(plan: Plan, taking: list[NodePlan]) -> Row:
    names = fold(node.node for node in taking)
    if taking[1:]:
        names = f"{len(taking)} nodes" + (f" ({names})" if len(names) < _NAMES or plan.confirm >= 3 else "")
    whole = estimate_of_plan(plan)
    time = f" About {rounded_time(whole.total)}{' (not measured yet)' * whole.guessed}." if whole.total else ""
    return [(f"{_what(plan, taking, names)}{_turns(plan, taking)}.", "bold"), (time, "")]


def _what(plan: Plan, taking: list[NodePlan], names: str) -> str:
    order = plan.order
    if isinstance(order, BootOrder):
        return f"Boot {names} {'from the disk' if order.disk else 'into the installer'}"
    if isinstance(order, RollbackOrder):
        return f"Roll back {names}{_generations(order, taking)}{' at the next boot' * order.next_boot}"
    if isinstance(order, BootDeviceOrder):
        return f"Set the boot device to {order.boot.device} on {names}"
    if isinstance(order, OwnOrder):
        return f"Run {order.name} on {names}"
    words = order_words(order)
    tag = str(order.__struct_config__.tag)
    return _SENTENCES[tag].format(names) if tag in _SENTENCES else f"{words[0].upper()}{words[1:]} {names}"


def _generations(order: RollbackOrder, taking: list[NodePlan]) -> str:
    present = {node.consequences.generation for node in taking}
    targets = {each.generation for each in order.targets if any(node.node == each.node for node in taking)}
    if len(targets) != 1 or 0 in targets:
        return " to the earlier system" + "s" * (len(taking) > 1)
    start = f" from generation {min(present)}" if len(present) == 1 and 0 not in present else ""
    return f"{start} to {'' if start else 'generation '}{min(targets)}"


def _turns(plan: Plan, taking: list[NodePlan]) -> str:
    if not taking[1:]:
        return ""
    if max(node.consequences.waves for node in taking) <= 1:
        return f", {decision.turns(plan, taking)}"
    most = max(Counter(node.consequences.wave for node in taking if node.consequences.wave).values())
    canary = next((f", {node.node} first" for node in taking if node.consequences.canary), "")
    return f", {'one' if most == 1 else f'up to {most}'} at a time{canary}"


def _grouped(taking: list[NodePlan], words: Callable[[Consequences], str], style: str = "") -> list[Row]:
    return decision.by_kind(
        [(node.node, text) for node in taking if (text := words(node.consequences))], style, len(taking)
    )


def _effects(glyph: Glyphs, plan: Plan, taking: list[NodePlan]) -> list[Row]:
    """Return whether the nodes reboot and what moves, in one line if all nodes are alike."""
    obvious = plan.order.__struct_config__.tag in _BOOTS and not any(node.consequences.boot_changes for node in taking)
    rows = [] if obvious else _grouped(taking, lambda known: _reboots(glyph, known, several=len(taking) > 1))
    moved = decision.moved(taking)
    if moved:
        verb = "moves" if len(moved) == moved[0].count == 1 else "move"
        text = f"{_listed([str(work) for work in moved])} {verb}."
        return [[*rows[0], (f" {text}", "")]] if len(rows) == 1 else [*rows, [(text, "")]]
    return rows


def _reboots(glyph: Glyphs, known: Consequences, *, several: bool) -> str:
    if known.unchanged:
        return "There is nothing to change."
    subject = "Each" if several else "It"
    parts = ", ".join(decision.change_words(glyph, change) for change in known.boot_changes)
    if known.reboots is Reboot.YES:
        return f"{subject} reboots ({parts})." if parts else f"{subject} reboots."
    if known.reboots is Reboot.UNKNOWN:
        return f"{subject} reboots only if it has to."
    if parts:
        return f"There is no reboot, so these changes take effect only at the next boot: {parts}."
    if known.restarts:
        units = (
            _listed(known.restarts) if len(known.restarts) <= decision.FEW else str(Work(len(known.restarts), "unit"))
        )
        return f"There is no reboot. It restarts {units}."
    return "" if known.way_back is WayBack.NOT_NEEDED else "There is no reboot."


def _way_back(known: Consequences, *, rolling: bool) -> str:
    if known.way_back is WayBack.NONE:
        return f"There is NO WAY BACK{': ' * bool(known.no_way_back)}{known.no_way_back}."
    if known.way_back is WayBack.UNKNOWN:
        return "It is not known yet whether the node can fall back to its old system. That is checked on the node."
    if known.way_back is WayBack.NOT_NEEDED:
        return ""
    return f"An unhealthy node is rolled back{', and the rest stay as they are' * rolling}."


def _quorum(glyph: Glyphs, plan: Plan, taking: list[NodePlan]) -> list[Row]:
    """Say that quorum is safe only if a voter is concerned, and nothing is refused."""
    votes = any(
        node.summary is not None and node.summary.votes and node.summary.power is not Power.OFF for node in taking
    )
    if not votes or plan.refused or plan.verdict.refused:
        return []
    leaders = [node.node for node in taking if node.node in getattr(plan.order, "leaders", ())]
    if not leaders:
        last = ""
    elif not taking[1:]:
        last = f" {leaders[0]} is the leader, so another node will lead."
    else:
        last = (
            f" The leader, {leaders[0]}, goes last." if not leaders[1:] else f" The leaders, {fold(leaders)}, go last."
        )
    return [[(f"{glyph['ok']} Quorum is safe.", "role-ok"), (last, "")]]


def _listed(words: Sequence[str]) -> str:
    return " and ".join(filter(None, (", ".join(words[:-1]), words[-1])))
