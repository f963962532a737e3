"""The details of a plan in labelled rows: what will happen, how long it takes, and to which machines. `brief` makes its
few lines from the same parts."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence

from msgspec.structs import replace

from plasmatui import units
from plasmatui.inventory.ranges import fold
from plasmatui.model.consequences import Change, Consequences, Loss, LossKind, Reboot, WayBack, Work
from plasmatui.model.messages import group_messages
from plasmatui.model.operation import NodePlan, Plan
from plasmatui.model.phases import BEFORE_THE_TURN
from plasmatui.model.progress import estimate, expected
from plasmatui.model.system import Disk, flake_of
from plasmatui.model.words import Power, without_node
from plasmatui.report.glyphs import Glyphs
from plasmatui.report.lines import Part, TextLine, text_line
from plasmatui.report.plan import pace_text

LABEL = 9
"""Width of the first column."""
LISTED = 4
"""More disks are only counted in the summary."""
FEW = 2
"""Lines of one kind that the summary has each by itself."""
NAMES = 32
"""Characters of a node set from which on the summary counts its nodes."""
_PARTICULAR = re.compile(r"\S*\d\S*")
"""What differs between lines of one kind: names, numbers and addresses."""
Row = list[Part]
Texts = list[tuple[str, str]]
"""Nodes, each with a text about it."""
Now = Callable[[str], list[Part]]
"""Describes a node as it is now."""


def decision_lines(glyph: Glyphs, plan: Plan, now: Now | None = None) -> list[TextLine]:
    """What will happen comes before what is only good to know. Nodes for which a line is the same share it."""
    taking = [node for node in plan.nodes if not node.skipped]
    alone, count = len(plan.nodes) == 1, len(taking)
    summaries = [(node.node, node.summary) for node in taking if node.summary is not None]
    left_out = [(node.node, without_node(node.skipped, node.node)) for node in plan.nodes if node.skipped]
    notes = [(node.node, without_node(note, node.node)) for node in taking for note in node.notes]
    flake, guarded = flake_of(plan.order), any(step.disruptive for node in taking for step in node.steps)

    def each_node(words: Callable[[Consequences], str], style: str = "") -> list[Row]:
        return _shared([(node.node, text) for node in taking if (text := words(node.consequences))], style, count)

    who = {
        "Node" if alone else "Nodes": [
            *_nodes([node.node for node in taking], now or _power(taking), whole=True),
            *interrupted_rows(glyph, taking),
        ],
        "Left out": _shared(left_out, "role-warning", None),
    }
    what: dict[str, list[Row]] = {
        "Erases": disk_rows(taking, alone=alone, whole=True),
        "Reboots": each_node(lambda known: _reboots(glyph, known), "bold"),
        "Loses": _shared(
            [(name, str(loss)) for name, each in summaries for loss in each.losses], "role-warning", count
        ),
        "Moves": _moves(taking),
        "Changes": each_node(_changes),
        "Edits": [[("the inventory file", "")]] if any(node.diff for node in plan.nodes) else [],
        "Way back": each_node(_way_back, "bold role-error" if lacks_way_back(taking) else ""),
        "Takes": _takes(plan, taking),
        "Quorum": _quorum(glyph, plan, guarded=guarded),
        "Locked": [[(text, "bold role-warning")] for text in (plan.own_locks and f"by you: {plan.own_locks}",) if text],
        "Notes": [*_shared(notes, "role-warning", count), *([] if guarded else [[(note, "")] for note in plan.notes])],
    }
    running = [(name, "; ".join(each.running)) for name, each in summaries if each.power is not Power.OFF]
    where: dict[str, list[Row]] = {
        "Running": _shared([(name, text or "no service or VM was seen") for name, text in running], "", count),
        "Machine": _shared([(name, each.machine) for name, each in summaries if each.machine], "", count),
        "Flake": [[(str(flake), "bold role-warning" if flake.dirty else "")]] if flake is not None else [],
    }
    return labelled(what | who | where if alone and taking else who | what | where)


def detail_lines(plan: Plan) -> list[TextLine]:
    """Return what the rows of the decision sum up: each package, each VM."""
    details = [(node.node, without_node(text, node.node)) for node in plan.nodes for text in node.details]
    return labelled({"Details": _shared(details, "", len(plan.nodes))})


def labelled(sections: dict[str, list[Row]]) -> list[TextLine]:
    return [
        text_line((f"{'' if index else label:<{LABEL}}", "role-muted"), *row, hang=LABEL)
        for label, rows in sections.items()
        for index, row in enumerate(rows)
    ]


def target_lines(names: Sequence[str], now: Now) -> list[TextLine]:
    """Return the nodes of an order that has no plan yet."""
    return labelled({"Nodes" if names[1:] else "Node": _nodes(names, now)})


def _nodes(nodes: Sequence[str], now: Now, *, whole: bool = False) -> list[Row]:
    alike: dict[tuple[Part, ...], list[str]] = {}
    for name in nodes:
        alike.setdefault(tuple(now(name)), []).append(name)
    if whole or len(alike) <= FEW + 1:
        return [[(f"{fold(names)}  ", "bold"), *parts] for parts, names in alike.items()]
    counts = [part for parts, names in alike.items() for part in ((f"  {len(names)} ", ""), *parts)]
    return [[(fold(nodes), "bold"), *counts]]


def _power(taking: list[NodePlan]) -> Now:
    powers = {node.node: node.summary.power for node in taking if node.summary is not None}
    return lambda name: [(str(powers[name]), "")] if powers.get(name) in (Power.ON, Power.OFF) else []


def interrupted_rows(glyph: Glyphs, taking: list[NodePlan]) -> list[Row]:
    """Name the running machines if others in the plan are off, because they are easily overlooked."""
    on = (node for node in taking if node.summary is not None and node.summary.power is Power.ON)
    hit = [node.node for node in on if any(step.disruptive for step in node.steps)]
    if not 0 < len(hit) < len(taking):
        return []
    text = f"{glyph['warning']} {len(hit)} of {len(taking)} nodes are on, and will be interrupted: "
    return [[(text, "role-warning"), (fold(hit), "bold role-warning")]]


def _count(number: int, noun: str) -> str:
    return str(Work(number, noun))


def _reboots(glyph: Glyphs, known: Consequences) -> str:
    """That a node does not reboot is worth a row only if it gets another system."""
    parts = ", ".join(change_words(glyph, change) for change in known.boot_changes)
    if known.reboots is Reboot.YES:
        return f"yes: {parts}" if parts else "yes"
    if known.reboots is Reboot.UNKNOWN:
        return "only if it has to: that is decided on the node"
    if known.boot_changes:
        return f"no, so these changes take effect at the next boot: {parts}"
    return "" if known.way_back is WayBack.NOT_NEEDED else "no"


def change_words(glyph: Glyphs, change: Change) -> str:
    versions = change.old and change.new and change.old != change.new
    return f"{change.part} {change.old} {glyph['arrow']} {change.new}" if versions else change.part


def _changes(known: Consequences) -> str:
    words = (
        "" if known.packages is None else _count(known.packages, "package") if known.packages else "no package",
        units.size(known.growth, signed=True) if known.growth else "",
        f"restarts {', '.join(known.restarts)}" if known.restarts else "",
    )
    return "; ".join(filter(None, words))


def _way_back(known: Consequences) -> str:
    old = f"generation {known.generation}" if known.generation else "the present system"
    return {
        WayBack.NOT_NEEDED: "",
        WayBack.TIMER: f"returns to {old} by itself if the new system is unhealthy",
        WayBack.ONE_TIME_BOOT: f"boots the new system once; {old} stays the default until it is healthy",
        WayBack.NONE: f"NONE: {known.no_way_back}" if known.no_way_back else "NONE",
        WayBack.UNKNOWN: "not known yet; it is checked on the node",
    }[known.way_back]


def lacks_way_back(taking: list[NodePlan]) -> bool:
    return any(node.consequences.way_back is WayBack.NONE for node in taking)


def _total(work: Iterable[Work]) -> list[Work]:
    """Add up work of the same kind."""
    counts, targets = Counter[str](), dict[str, set[str]]()
    for each in work:
        counts[each.noun] += each.count
        targets.setdefault(each.noun, set()).update(each.to)
    return [Work(count, noun, tuple(sorted(targets[noun]))) for noun, count in counts.items() if count]


def moved(taking: list[NodePlan]) -> list[Work]:
    """Return the work that the drains of a plan move."""
    return _total(work for node in taking for work in node.consequences.moves)


def _moves(taking: list[NodePlan]) -> list[Row]:
    text = "; ".join(f"{work} to {_briefly(work.to)}" if work.to else str(work) for work in moved(taking))
    return [[(text, "")]] if text else []


def loss_rows(taking: list[NodePlan], *, without: LossKind) -> list[Row]:
    """Return what the nodes lose, with work of one kind added up."""
    summaries = ((node.node, node.summary) for node in taking if node.summary is not None)
    losses = [(name, loss) for name, each in summaries for loss in each.losses if loss.kind is not without]
    totals = {work.noun: work for work in _total(loss.work for _, loss in losses if loss.work is not None)}

    def added_up(loss: Loss) -> str:
        return str(loss if loss.work is None else replace(loss, work=totals.get(loss.work.noun, loss.work)))

    found = _unnamed_first(_nodes_of((name, added_up(loss)) for name, loss in losses), len(taking))
    return [
        [(text, "role-warning"), ("" if len(names) == len(taking) else f" ({_briefly(names)})", "bold")]
        for text, names in found
    ]


def _unnamed_first(found: dict[str, dict[str, None]], everybody: int) -> list[tuple[str, dict[str, None]]]:
    return sorted(found.items(), key=lambda each: len(each[1]) != everybody)


def _shared(texts: Iterable[tuple[str, str]], style: str, everybody: int | None) -> list[Row]:
    """Return each text once, with the nodes that it is about unless these are so many as `everybody`."""
    return [
        [("" if len(names) == everybody else f"{fold(names)}  ", "bold"), (text, style)]
        for text, names in _nodes_of(texts).items()
    ]


def _nodes_of(texts: Iterable[tuple[str, str]]) -> dict[str, dict[str, None]]:
    nodes: dict[str, dict[str, None]] = {}
    for name, text in texts:
        nodes.setdefault(text, {})[name] = None
    return nodes


def _briefly(names: Collection[str]) -> str:
    return folded if len(folded := fold(names)) < NAMES or len(names) == 1 else f"{len(names)} nodes"


def _who(names: Collection[str], everybody: int | None) -> Part:
    return ("" if len(names) == everybody else f"{_briefly(names)}  ", "bold")


def by_kind(texts: Texts, style: str, everybody: int | None) -> list[Row]:
    """As `_shared`, but of many texts that differ only in names and numbers, return the first. A rare one is never
    left out."""
    kinds: dict[str, Texts] = {}
    for group in group_messages(texts):
        kinds.setdefault(_PARTICULAR.sub("", group.pattern), []).extend(group.messages)
    rows: list[Row] = []
    for kind in kinds.values():
        nodes = _nodes_of(kind)
        if len(nodes) <= FEW or len(dict(kind)) == 1:
            rows += [[_who(names, everybody), (text, style)] for text, names in nodes.items()]
        else:
            more: Part = (f"  and {len(nodes) - 1} more like it", "role-muted")
            rows.append([_who(dict(kind), everybody), (kind[0][1], style), more])
    return rows


def disk_rows(taking: list[NodePlan], *, alone: bool, whole: bool) -> list[Row]:
    """Return the disks that are wiped. Many are only counted, unless the `whole` list is wanted."""
    disks = [_disk(node.node, disk, alone=alone, whole=whole) for node in taking for disk in node.disks]
    return disks if whole or alone or len(disks) <= LISTED else [_many_disks(taking)]


def _disk(node: str, disk: Disk, *, alone: bool, whole: bool) -> Row:
    """Describe a disk so that a person can recognise it."""
    start: Part = ("" if alone else f"{node}  ", "bold")
    name = disk.name if whole else disk.name.removeprefix("/dev/disk/by-id/")
    if not disk.model and not disk.serial:
        return [start, (name, "bold role-error"), ("  not read yet", "role-muted")]
    return [
        start,
        (
            f"{disk.model or 'model unknown'}  {units.size(disk.size) if disk.size else 'size unknown'}  ",
            "bold role-error",
        ),
        (f"serial {disk.serial or 'unknown'}  ", "bold"),
        (f"now: {disk.contents or 'empty'}  ", "role-warning"),
        (name, "role-muted"),
    ]


def _many_disks(taking: list[NodePlan]) -> Row:
    count = sum(len(node.disks) for node in taking)
    used = fold(node.node for node in taking if any(disk.contents for disk in node.disks))
    return [
        (f"{count} disks", "bold role-error"),
        (used and f", not empty on {used}", "role-warning"),
    ]


def _quorum(glyph: Glyphs, plan: Plan, *, guarded: bool) -> list[Row]:
    """It is safe only if no node would be refused. The refusal of the whole plan stands in the place of the
    question."""
    if not guarded:
        return []
    rows: list[Row] = [[(note, "")] for note in plan.notes]
    if plan.refused or plan.verdict.refused:
        return [*refused_rows(glyph, plan), *rows]
    if not rows and all(node.summary and node.summary.power is Power.OFF for node in plan.nodes):
        return []
    return [[(f"{glyph['ok']} safe  ", "role-ok"), *(rows[0] if rows else ())], *rows[1:]]


def refused_rows(glyph: Glyphs, plan: Plan) -> list[Row]:
    """Return the nodes that a guard will refuse at their turn, unless it refuses the whole plan."""
    refused = {} if plan.refused else _nodes_of((node, each.reason) for node, each in plan.verdict.refused.items())
    return [
        [(f"{glyph['error']} {_briefly(names)} will be refused: ", "bold role-error"), (reason, "role-error")]
        for reason, names in refused.items()
    ]


def _takes(plan: Plan, taking: list[NodePlan]) -> list[Row]:
    nodes = [expected(node) for node in taking]
    whole, words = estimate(nodes, 0.0, plan.pace), list[str]()
    if whole.total:
        words.append(whole.words(whole.total) + " (not measured yet)" * whole.guessed)
    away = [
        each for node, each in zip(taking, nodes, strict=True) if each.wave and node.consequences.reboots is Reboot.YES
    ]
    if away:
        turn = tuple(each for each in away[0].phases if each.phase not in BEFORE_THE_TURN)
        out = estimate((replace(away[0], phases=turn),), 0.0)
        words.append(
            f"{'each node ' if taking[1:] else ''}out of service for {out.words(out.total)}" if out.total else ""
        )
    text = "; ".join(filter(None, (*words, turns(plan, taking) if taking[1:] else "")))
    return [[(text, "")]] if text else []


def turns(plan: Plan, taking: list[NodePlan]) -> str:
    waves = max(node.consequences.waves for node in taking)
    canary = next((node.node for node in taking if node.consequences.canary), "")
    if waves > 1:
        most = max(Counter(node.consequences.wave for node in taking if node.consequences.wave).values())
        size = f"{waves} waves of up to {most} nodes" if most > 1 else "one node at a time"
        return f"{size}; {canary} goes first, as the canary" if canary else size
    pace = plan.pace
    unlimited = len(taking) <= pace.parallel and not (pace.stagger or pace.per_rack or pace.bandwidth)
    text = "all at once" if unlimited and not plan.order.turns(pace.parallel) else pace_text(pace, plan.order)
    text = text[0].lower() + text[1:]
    own_turns = plan.order.turns(pace.parallel)  # these already say how the voters go
    return f"voters one at a time, others {text}" if plan.verdict.voters_take_turns and not own_turns else text
