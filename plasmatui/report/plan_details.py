"""The details of a plan in labelled rows: what will happen, how long it takes, and to which machines. `plan_summary`
makes its few lines from the same parts."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence

from msgspec.structs import replace

from plasmatui import units
from plasmatui.inventory.ranges import fold
from plasmatui.model.consequences import Change, Consequences, Loss, LossKind, Reboot, WayBack, Work
from plasmatui.model.messages import group_messages
from plasmatui.model.operation import NodePlan, Plan, RecoverOrder
from plasmatui.model.phases import BEFORE_THE_TURN
from plasmatui.model.progress import Estimate, buildable, estimate, expected, rounded_time
from plasmatui.model.system import Disk, flake_of
from plasmatui.model.words import Power, without_node
from plasmatui.report.disks import DISK_STYLES
from plasmatui.report.glyphs import Glyphs
from plasmatui.report.lines import Part, TextLine, text_line
from plasmatui.report.plan_steps import pace_text

LABEL = 9
"""Width of the first column."""
LISTED = 4
"""More disks are only counted in the summary."""
FEW = 2
"""Lines of one kind that the summary has each by itself."""
NAMES = 32
"""Characters of a node set from which on the summary counts its nodes."""
MOST_ROWS = 5
"""Lines under one label of a short plan."""
MOST_DETAILS = 15
"""Lines that a short plan has for packages and units."""
_PARTICULAR = re.compile(r"\S*\d\S*")
"""What differs between lines of one kind: names, numbers and addresses."""
Row = list[Part]
Texts = list[tuple[str, str]]
"""Nodes, each with a text about it."""
Now = Callable[[str], list[Part]]
"""Describes a node as it is now."""


def decision_lines(glyph: Glyphs, plan: Plan, now: Now | None = None) -> list[TextLine]:
    """Return the labelled rows on which a person decides about a plan. What will happen comes before what is only good
    to know. Nodes for which a line is the same share it."""
    taking = [node for node in plan.nodes if not node.skipped]
    alone, count = len(plan.nodes) == 1, len(taking)
    summaries = [(node.node, node.summary) for node in taking if node.summary is not None]
    notes = [(node.node, without_node(note, node.node)) for node in taking for note in node.notes]
    guarded = any(step.disruptive for node in taking for step in node.steps)
    remarks: list[Row] = [[(note, "")] for note in plan.notes if not (guarded and note in plan.judged)]

    who = {
        "Node" if alone else "Nodes": [
            *_nodes([node.node for node in taking], now or _power(taking), whole=True),
            *interrupted_rows(glyph, taking),
        ],
        "Skipped": left_out_rows(plan, whole=True),
    }
    what: dict[str, list[Row]] = {
        "Erases": disk_rows(taking, alone=alone, whole=True),
        "Layout": layout_rows(taking),
        "Data": danger_rows(plan, taking),
        "Reboots": reboot_rows(glyph, buildable(taking), whole=True),
        "Loses": each_once(
            [(name, str(loss)) for name, each in summaries for loss in each.losses], "role-warning", count
        ),
        "Moves": [[(text, "")]] if (text := moves(buildable(taking), whole=True)) else [],
        "Changes": each_once(_texts(taking, _changes), "", count),
        "Edits": [[("the inventory file", "")]] if any(node.diff for node in plan.nodes) else [],
        "Rollback": way_back_rows(taking, whole=True),
        "Takes": _takes(plan, buildable(taking)),
        "Quorum": _quorum(glyph, plan, taking) if guarded else [],
        "Locked": [[(text, "bold role-warning")] for text in (plan.own_locks and f"by you: {plan.own_locks}",) if text],
        "Notes": [*each_once(notes, "role-warning", count), *remarks],
    }
    where = _where(plan, taking)
    return labelled(what | who | where if alone and taking else who | what | where)


def further_lines(plan: Plan, *, whole: bool) -> list[TextLine]:
    """Return the rows that say something which `brief_lines` does not. Unless the `whole` plan is wanted, these are
    only what a person checks before confirming: the units, the flake, and the machine that is wiped."""
    taking = [node for node in plan.nodes if not node.skipped]
    guards: list[Row] = [[(note, "")] for note in plan.routine]
    if not whole:
        where, flake = _where(plan, taking), flake_of(plan.order)
        checked = {
            "Changes": each_once(_texts(taking, _unnamed_restarts), "", len(taking)),
            "Guards": [] if has_voter(taking) else guards,  # else the summary has their verdict
            "Machine": where["Machine"] if plan.confirm >= 3 else [],
            "Flake": [] if flake is not None and flake.dirty else where["Flake"],
        }
        return labelled({label: _first(rows, MOST_ROWS) for label, rows in checked.items()})
    sections = {
        "Changes": each_once(_texts(taking, _changes), "", len(taking)),
        "Guards": guards,
        "Nodes" if plan.nodes[1:] else "Node": _nodes([node.node for node in taking], _power(taking), whole=True),
    }
    return labelled(sections | _where(plan, taking))


def _unnamed_restarts(known: Consequences) -> str:
    if not known.restarts:
        return ""
    is_in_summary = known.reboots is Reboot.NO and not known.boot_changes and len(known.restarts) <= FEW
    return "" if is_in_summary else f"restarts {', '.join(known.restarts)}"


def _where(plan: Plan, taking: list[NodePlan]) -> dict[str, list[Row]]:
    summaries = [(node.node, node.summary) for node in taking if node.summary is not None]
    running = [(name, "; ".join(each.running)) for name, each in summaries if each.power is not Power.OFF]
    flake, count = flake_of(plan.order), len(taking)
    return {
        "Running": each_once([(name, text or "no service or VM was seen") for name, text in running], "", count),
        "Machine": each_once([(name, each.machine) for name, each in summaries if each.machine], "", count),
        "Flake": [[(str(flake), "bold role-warning" if flake.dirty else "")]] if flake is not None else [],
    }


def _first(rows: list[Row], most: int) -> list[Row]:
    if len(rows) <= most:
        return rows
    return [*rows[: most - 1], [(f"and {len(rows) - most + 1} more lines", "role-muted")]]


def detail_lines(plan: Plan, *, short: bool = False) -> list[TextLine]:
    """Return what the rows of the decision sum up: each package, each VM. `short`: similar lines are only counted."""
    everybody = len(plan.nodes)
    of_sets, own = _details(plan)
    if not short:
        return labelled({"Details": each_once([*of_sets, *own], "", everybody)})
    rows = [*_first(each_once(of_sets, "", everybody), MOST_DETAILS), *_first(by_kind(own, "", everybody), MOST_ROWS)]
    return labelled({"Details": rows})


def _details(plan: Plan) -> tuple[Texts, Texts]:
    """Return the details that nodes may share, for each of those nodes, and then all others."""
    of_sets: Texts = []
    own: Texts = []
    for node in plan.nodes:
        of_sets += [(name, detail.text) for detail in node.shared for name in detail.nodes]
        listed = set(map(str, node.shared))
        own += [(node.node, without_node(detail, node.node)) for detail in node.details if detail not in listed]
    return of_sets, own


def labelled(sections: dict[str, list[Row]]) -> list[TextLine]:
    return [
        text_line((f"{'' if index else label:<{LABEL}}", "role-muted"), *row, hang=LABEL)
        for label, rows in sections.items()
        for index, row in enumerate(rows)
    ]


def target_lines(names: Sequence[str], now: Now) -> list[TextLine]:
    """Return the nodes of an operation that has no plan yet."""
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


def _texts(taking: list[NodePlan], words: Callable[[Consequences], str]) -> Texts:
    return [(node.node, text) for node in taking if (text := words(node.consequences))]


def _sentences(texts: Texts, style: str, everybody: int, *, whole: bool) -> list[Row]:
    """Give each text its nodes as the subject. Unless all are wanted `whole`, similar texts are left out."""

    def subject(names: Collection[str], _: int | None) -> Part:
        if len(names) == everybody:
            return ("Each node " if everybody > 1 else "It ", style)
        return (f"{'Each of ' * (len(names) > 1)}{fold(names) if whole else _briefly(names)} ", style or "bold")

    if whole:
        return [[subject(names, everybody), (text, style)] for text, names in _nodes_of(texts).items()]
    return by_kind(texts, style, everybody, who=subject)


def danger_rows(plan: Plan, taking: list[NodePlan]) -> list[Row]:
    """Return what the operation says about the data, and the steps that destroy data on disks that the plan cannot
    name."""
    steps = ((node.node, step) for node in taking if not node.disks for step in node.steps if step.destroys)
    rows = by_kind(
        [(name, f"{step.text}. This destroys data.") for name, step in steps], "bold role-error", len(taking)
    )
    stated = plan.order.danger() if taking else ""
    return [*rows, [(stated, "bold role-warning")]] if stated else rows


def reboot_rows(glyph: Glyphs, taking: list[NodePlan], *, whole: bool) -> list[Row]:
    return _sentences(_texts(taking, lambda known: _reboots(glyph, known)), "", len(taking), whole=whole)


def _reboots(glyph: Glyphs, known: Consequences) -> str:
    """Return the end of a sentence on whether a node reboots. That a node does not reboot is worth a sentence only if
    it gets another system."""
    if known.unchanged:
        return "has nothing to change."
    parts = ", ".join(change_words(glyph, change) for change in known.boot_changes)
    if known.reboots is Reboot.YES:
        return f"will reboot ({parts})." if parts else "will reboot."
    if known.reboots is Reboot.UNKNOWN:
        return "will reboot only if needed."
    if parts:
        return f"will not reboot, so these changes take effect only at its next boot: {parts}."
    if known.restarts:
        restarts = _listed(known.restarts) if len(known.restarts) <= FEW else _count(len(known.restarts), "unit")
        return f"needs no reboot, and will restart {restarts}."
    return "" if known.way_back is WayBack.NOT_NEEDED else "needs no reboot."


def _listed(words: Sequence[str]) -> str:
    return " and ".join(filter(None, (", ".join(words[:-1]), words[-1])))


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


def way_back_rows(taking: list[NodePlan], *, whole: bool) -> list[Row]:
    """Return what becomes of a node whose new system is bad. `whole`: also how."""
    changing = [node for node in taking if not node.consequences.unchanged]
    rolling = any(node.consequences.waves > 1 for node in taking)

    def words(known: Consequences) -> str:
        named = known.generation and (whole or not taking[1:])
        back = f"will roll back to generation {known.generation}" if named else "will roll back"
        back += " if it is unhealthy" + (", and the rollout will stop." if rolling else " afterwards.")
        return {
            WayBack.NOT_NEEDED: "",
            WayBack.TIMER: back + " A timer on the node does that." * whole,
            WayBack.ONE_TIME_BOOT: back + " The new system becomes the default only when it is healthy." * whole,
            WayBack.NONE: f"has NO ROLLBACK{': ' * bool(known.no_way_back)}{known.no_way_back}.",
            WayBack.UNKNOWN: "may be unable to roll back to its current system. That will be checked on the node.",
        }[known.way_back]

    style = "bold role-error" if any(node.consequences.way_back is WayBack.NONE for node in taking) else ""
    return _sentences(_texts(changing, words), style, len(taking), whole=whole)


def _total(work: Iterable[Work]) -> list[Work]:
    """Add up work of the same kind."""
    counts, targets = Counter[str](), dict[str, set[str]]()
    for each in work:
        counts[each.noun] += each.count
        targets.setdefault(each.noun, set()).update(each.to)
    return [Work(count, noun, tuple(sorted(targets[noun]))) for noun, count in counts.items() if count]


def moves(taking: list[NodePlan], *, whole: bool) -> str:
    """Return the work that the drains of a plan move. `whole`: also where to."""
    moved = _total(work for node in taking for work in node.consequences.moves)
    if not moved:
        return ""
    targets = {name for work in moved for name in work.to} if whole else set()
    return f"{_listed([str(work) for work in moved])} will move{f' to {_briefly(targets)}' if targets else ''}."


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


def each_once(texts: Iterable[tuple[str, str]], style: str, everybody: int | None) -> list[Row]:
    """Return each text once, with the nodes that it is about unless their number is `everybody`."""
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


def by_kind(
    texts: Texts, style: str, everybody: int | None, who: Callable[[Collection[str], int | None], Part] = _who
) -> list[Row]:
    """Return each text once, as `each_once` does, but only the first of many that differ only in names and numbers. A
    rare one is never left out."""
    kinds: dict[str, Texts] = {}
    for group in group_messages(texts):
        kinds.setdefault(_PARTICULAR.sub("", group.pattern), []).extend(group.messages)
    rows: list[Row] = []
    for kind in kinds.values():
        nodes = _nodes_of(kind)
        if len(nodes) <= FEW or len(dict(kind)) == 1:
            rows += [[who(names, everybody), (text, style)] for text, names in nodes.items()]
        else:
            more: Part = (f"  and {len(nodes) - 1} more like it", "role-muted")
            rows.append([who(dict(kind), everybody), (kind[0][1], style), more])
    return rows


def disk_rows(taking: list[NodePlan], *, alone: bool, whole: bool) -> list[Row]:
    """Return the disks that are wiped. Many are only counted, unless the `whole` list is wanted."""
    disks = [_disk(node.node, disk, alone=alone, whole=whole) for node in taking for disk in node.disks]
    return disks if whole or alone or len(disks) <= LISTED else [_many_disks(taking)]


def layout_rows(taking: list[NodePlan]) -> list[Row]:
    """Return what an installation makes of the disks."""
    return _sentences(_texts(taking, _layout), "", len(taking), whole=True)


def _layout(known: Consequences) -> str:
    if known.layout is None:
        return ""
    name = f"the disk layout {known.layout.name}" if known.layout.name else "the flake's own disk layout"
    encryption = {True: ", with encryption", False: ", without encryption", None: ""}[known.layout.encrypted]
    return f"will get {name}{encryption}."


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
        *_health_of(disk),
        (name, "role-muted"),
    ]


def _health_of(disk: Disk) -> list[Part]:
    if disk.health is None:
        return []
    return [(f"health: {disk.health.summary}  ", DISK_STYLES[disk.health.condition])]


def _many_disks(taking: list[NodePlan]) -> Row:
    count = sum(len(node.disks) for node in taking)
    used = fold(node.node for node in taking if any(disk.contents for disk in node.disks))
    failing = fold(node.node for node in taking if any(disk.is_failing for disk in node.disks))
    return [
        (f"{count} disks", "bold role-error"),
        (failing and f", a disk of {failing} is failing", "bold role-error"),
        (used and f", not empty on {used}", "role-warning"),
    ]


def _quorum(glyph: Glyphs, plan: Plan, taking: list[NodePlan]) -> list[Row]:
    """Return the rows about quorum. It is safe only if no node would be refused. The refusal of the whole plan takes
    the place of the question."""
    rows: list[Row] = [[(note, "")] for note in plan.judged]
    if plan.refused or plan.verdict.refused:
        return [*refused_rows(glyph, plan), *rows]
    return [[safe(glyph)], *rows] if rows or has_voter(taking) else []


def has_voter(taking: list[NodePlan]) -> bool:
    """Return whether one of the nodes votes and is not off."""
    return any(node.summary and node.summary.votes and node.summary.power is not Power.OFF for node in taking)


def safe(glyph: Glyphs) -> Part:
    return (f"{glyph['ok']} Quorum is safe.", "role-ok")


def left_out_rows(plan: Plan, *, whole: bool) -> list[Row]:
    """Return why nodes are skipped. Many similar reasons are only counted, unless the `whole` list is wanted."""
    reasons = [(node.node, without_node(node.skipped, node.node)) for node in plan.nodes if node.skipped]
    return each_once(reasons, "role-warning", None) if whole else by_kind(reasons, "role-warning", None)


def refused_rows(glyph: Glyphs, plan: Plan) -> list[Row]:
    """Return the nodes that a guard will refuse at their turn, unless it refuses the whole plan."""
    refused = {} if plan.refused else _nodes_of((node, each.reason) for node, each in plan.verdict.refused.items())
    return [
        [(f"{glyph['error']} {_briefly(names)} will be refused: ", "bold role-error"), (reason, "role-error")]
        for reason, names in refused.items()
    ]


def duration(whole: Estimate) -> str:
    """Return `About 12m`, "" if it is not known."""
    return f"About {rounded_time(whole.total)}{' (not measured yet)' * whole.guessed}" if whole.total else ""


def _takes(plan: Plan, taking: list[NodePlan]) -> list[Row]:
    nodes = [expected(node) for node in taking]
    words = [duration(estimate(nodes, 0.0, plan.pace))]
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
    return [[(each, "")] for each in (text, larger_batch(plan)) if each]


def larger_batch(plan: Plan) -> str:
    """Return how long a long rollout would take with a larger batch, or ""."""
    batch, seconds = plan.larger_batch or (0, 0.0)
    return f"With --batch {batch}, it takes about {rounded_time(seconds)}." if batch else ""


def turns(plan: Plan, taking: list[NodePlan]) -> str:
    waves = max(node.consequences.waves for node in taking)
    if waves > 1:
        most = max(Counter(node.consequences.wave for node in taking if node.consequences.wave).values())
        canary = next((f", {node.node} first" for node in taking if node.consequences.canary), "")
        return f"{'one' if most == 1 else f'up to {most}'} at a time{canary}"
    pace = plan.pace
    unlimited = len(taking) <= pace.parallel and not (pace.stagger or pace.per_rack or pace.bandwidth)
    text = "all at once" if unlimited and not plan.order.turns(pace.parallel) else pace_text(pace, plan.order)
    text = text[0].lower() + text[1:]
    if isinstance(plan.order, RecoverOrder) and sum(node.consequences.reboots is not Reboot.NO for node in taking) > 1:
        text += "; running nodes will be rebooted one at a time"
    own_turns = plan.order.turns(pace.parallel)  # these already say how the voters go
    return f"voters one at a time, others {text}" if plan.verdict.voters_take_turns and not own_turns else text
