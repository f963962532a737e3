"""Dialogs that confirm an order: the plan in a few lines, details and steps one key away, focus on Cancel."""

from __future__ import annotations

from collections.abc import Sequence
from time import monotonic

from textual.await_complete import AwaitComplete
from textual.widget import Widget
from textual.widgets import Input
from textual.worker import Worker

from plasmatui import units
from plasmatui.client import EngineError, EngineUnreachableError
from plasmatui.inventory.ranges import fold
from plasmatui.model import wire
from plasmatui.model.operation import Order, PaceChoice, Plan
from plasmatui.model.orders import ORDERS
from plasmatui.model.starting import start_request
from plasmatui.model.words import Role
from plasmatui.report import glyphs
from plasmatui.report import plan_steps as report
from plasmatui.report.lines import TextLine, TextPart, text_line
from plasmatui.report.operation import order_words, without_store_paths
from plasmatui.report.plan_details import (
    LABEL_WIDTH,
    detail_lines,
    labelled_lines,
    plan_overview_lines,
    target_node_lines,
)
from plasmatui.ui.dialogs.base import Confirm
from plasmatui.ui.dialogs.option import Option
from plasmatui.ui.dialogs.summary import refusal_sentence, summary_page
from plasmatui.ui.paragraph import Paragraph, Unit
from plasmatui.ui.screens.messages import BellRequested
from plasmatui.ui.screens.toasts_and_workers import spawn

PARALLEL = (0, 1, 4, 16, 64)
"""Nodes in parallel. 0 uses the inventory's policy."""

STAGGER = (0.0, 1.0, 2.0, 5.0, 10.0)
"""Seconds between two starts. 0 uses the inventory's policy."""

PER_RACK = (0, 1, 2, 4)
"""Nodes of one rack in parallel. 0 uses the inventory's policy."""

BREAK = "L"
"""Key to break other users' locks, for admins."""

OVERRIDE = "v"
"""Key to override the quorum guard."""

PLANNING = "Asking the engine for the plan ..."

ANSWERED = "Someone else has confirmed or cancelled this plan. Nothing was started from here."

PATIENCE = 2.0
"""Seconds after which the dialog shows how long the plan takes."""

LONG = 4.0
"""Seconds of planning after which the user may have looked away, so that the plan is announced."""

ROOMY = 100
"""Columns from which on the buttons leave room to name the options, too."""

BACKGROUND = "&"
"""Key that closes the dialog, and leaves its plan with the engine. Letters belong to the options of orders."""

STEPS = "tab"
"""Key for the next page: the summary, the details with the options, and the steps with their commands."""
SUMMARY, DETAILS, STEP_LIST = range(3)
EVERY = "e"
"""Key to list the commands of every node, even if they differ only in the node."""

RECIPE = "?"
"""Opens the recipe of the step by hand that has opened the dialog."""

SAME = "="
"""Key to copy the equivalent command line."""

Request = wire.StartOrder | wire.RetryOperation
Outcome = Request | wire.PendingPlan


class OrderDialog(Confirm[Outcome]):
    """Requests the plan of the selected options, shows it, and returns the request that starts it.

    If the quorum guard refuses a plan, the user must press a separate key and type the cluster's name to accept it.
    If only workloads refuse it, their names are typed instead, and every other guard stays in force.
    """

    retry_of = 0
    """The operation that the dialog retries."""

    retries = False
    """See `wire.PlanOrder.retry`."""

    def __init__(self, title: str, targets: tuple[str, ...], hidden: frozenset[str]) -> None:
        count = targets[0] if len(targets) == 1 else f"{len(targets)} nodes"
        gone = len(hidden & set(targets))
        super().__init__(f"{title}: {count}" + (f" ({gone} hidden by the filter)" if gone else ""))
        self.targets = targets
        self.hidden_marks = hidden
        self.plan: Plan | None = None
        self.parallel = Option("batch size", tuple(str(n) if n else "default" for n in PARALLEL), "a")
        self.stagger = Option("delay", tuple(f"{s:g}s" if s else "default" for s in STAGGER), "t")
        self.per_rack = Option("per rack", tuple(str(n) if n else "default" for n in PER_RACK), "k")
        self._option_lines = [
            Paragraph(id=name, indent=LABEL_WIDTH - 1, most=4) for name in ("kinds", "options", "pace")
        ]
        self._planning: Worker[None] | None = None
        self._overriding = False
        self._override = ""
        self._guards: tuple[str, ...] = ()
        self._break_lock = False
        self._every = False
        self._page = SUMMARY
        self._waits_for = ""
        self._early = False
        self._asked_at = 0.0
        self._leaving = False
        self._pending: wire.PendingPlan | None = None

    def resume(self, pending: wire.PendingPlan, *, is_own: bool) -> None:
        """Begin with a plan that the engine has made in the background. Call it before the dialog is shown.
        `is_own`: this screen has ordered it. Esc does not cancel the plan of another one."""
        if not is_own:
            self.escape_word = "leave it waiting"
        self._pending, choice = pending, pending.request.choice
        self.parallel.chosen = PARALLEL.index(choice.parallel or 0)
        self.stagger.chosen = STAGGER.index(choice.stagger or 0.0)
        self.per_rack.chosen = PER_RACK.index(choice.per_rack or 0)

    @property
    def is_prepared(self) -> bool:
        """Whether the dialog still shows the plan of `resume`. A changed option makes a new one."""
        return self._pending is not None

    def contents(self) -> Sequence[Widget]:
        body, *rest = super().contents()
        return (body, *self._option_lines, *rest)

    def paragraphs(self) -> Sequence[Paragraph]:
        return (*self._option_lines, *super().paragraphs())

    def on_mount(self) -> None:
        self.set_interval(1.0, self._say_how_long, name="planning")
        self._changed()

    def _say_how_long(self) -> None:
        """A plan may take long: the engine asks the nodes, and for some orders evaluates the flake."""
        if not self._is_planning:
            return
        took = monotonic() - self._asked_at
        if took >= PATIENCE or self._waits_for:
            self.verdict.say([(f"{self._waits_for or PLANNING} {units.age(took)}", "bold role-busy")])
            self.more.say([], [(f" {BACKGROUND}", "bold role-busy"), (" continue in the background ", "")])

    @property
    def _is_planning(self) -> bool:
        return self._planning is not None and not self._planning.is_finished

    def _to_background(self) -> None:
        if self._pending is not None:
            self.dismiss(self._pending)
        elif self._is_planning and not self._leaving:
            self._leaving = True
            # The screen below owns the worker, which must drop the plan if esc closes this dialog first.
            spawn(self.app.screen_stack[0], self._leave(), "keep plan")

    def on_input_changed(self, event: Input.Changed) -> None:
        if event.value == BACKGROUND and self._pending is not None:
            self._to_background()

    async def _leave(self) -> None:
        """Let the engine go on with the plan, and close."""
        planning = self._planning
        link = self.context.link
        try:
            reply = await link.ask(wire.KeepPlan(self.retry_of))
            if not isinstance(reply, wire.PlanKept):
                return
            if planning is self._planning and self.app.screen is self:
                self.dismiss(reply.pending)
            else:  # esc or another option has come meanwhile
                await link.ask(wire.DropPlan(reply.pending.number))
        except (EngineError, EngineUnreachableError) as error:
            self._leaving = False
            self.say(str(error))

    def dismiss(self, result: Outcome | None = None) -> AwaitComplete:
        """Stop waiting for the plan at once. Textual ends the worker only after it has removed the dialog's widgets,
        and a plan that arrived in between would find none."""
        if self._planning is not None and self.app.screen is self:
            self._planning.cancel()
        return super().dismiss(result)

    def _progress(self, text: str) -> None:
        self._waits_for = without_store_paths(text)
        self._say_how_long()

    def kinds(self) -> list[Option]:
        """Return the choice between several orders, if there is one."""
        return []

    def is_paced(self) -> bool:
        """Return whether the user can choose the pace."""
        return False

    def to_choose(self) -> Option | None:
        return next((option for option in (*self.kinds(), *self.options()) if option.chosen < 0), None)

    def option_pressed(self, key: str) -> bool:
        """Let the options handle a key. The letter of the chosen kind is left to its options, and chooses nothing."""
        kinds = [each for each in self.kinds() if each.chosen < 0 or each.letters[each.chosen] != key]
        return any(option.press(key) for option in (*kinds, *self.options(), *self._paces()))

    def options(self) -> list[Option]:
        """Return the options of the order, without the pace."""
        return []

    def more_options(self) -> list[Unit]:
        """Return the text that follows the options."""
        return []

    def _paces(self) -> list[Option]:
        """Return the options for the pace. The limit per rack is offered if several nodes share a rack."""
        if not self.is_paced() or len(self.targets) < 2:
            return []
        racks = [node.rack for name in self.targets if (node := self.context.store.nodes.get(name)) and node.rack]
        return [self.parallel, self.stagger, *([self.per_rack] if len(set(racks)) < len(racks) else [])]

    def order(self) -> Order | None:
        """Return the selected order, None while it is incomplete."""
        return None

    def unfinished_input(self) -> str:
        """Return what the user must finish before a plan is made, or ""."""
        return ""

    def request(self, plan: Plan, override: str) -> Request:
        """Return the request that starts the accepted plan."""
        return start_request(plan, override, self._break_lock, guards=self._guards)

    def now(self, name: str) -> TextPart:
        """Describe the current value of what the order would change."""
        power = self.context.store.state(name).power.value
        glyph, role = glyphs.POWER_SIGNS[power]
        return (f"{self.context.glyphs[glyph]} {power}", f"role-{role}")

    def pace(self) -> PaceChoice:
        """Return the parts of the pace that were chosen."""
        parallel, stagger = PARALLEL[self.parallel.chosen], STAGGER[self.stagger.chosen]
        return PaceChoice(parallel or None, stagger or None, PER_RACK[self.per_rack.chosen] or None)

    async def pressed(self, key: str) -> bool:
        if key == BACKGROUND:
            self._to_background()
            return True
        if self._too_early(key) or (key == "y" and self._typed_at < self._shown_at):  # typed before the plan was there
            return True
        if self.option_pressed(key):
            self._changed()
            return True
        if key == OVERRIDE and self.plan is not None and self._may_override(self.plan):
            self._overriding = True
            self._show_plan(self.plan)
            return True
        if key in (EVERY, STEPS) and self.plan is not None and not (key == STEPS and self._left_field):
            self._every = key == EVERY and not self._every
            self._page = STEP_LIST if key == EVERY else (self._page + 1) % len(self._pages(self.plan))
            self._show_options()
            self.body.begin(follow=False)
            self.body.set_lines(self._plan_lines(self.plan))
            self._offer_steps(self.plan)
            self.ask_for_phrase()
            return True
        if key == RECIPE and self.context.open_recipe is not None:
            self.context.open_recipe()
            return True
        if key == SAME and self.plan is not None:
            self.copy_command(self.plan.cli)
            return True
        if key == BREAK and self.plan is not None and self._may_break(self.plan):
            self._break_lock = True
            self._show_plan(self.plan)
            return True
        handled = await super().pressed(key)
        if key in ("tab", "shift+tab"):
            self._show_options()
        return handled

    def _too_early(self, key: str) -> bool:
        """Ignore a phrase that is typed before the plan is there. Its letters would choose options, and an `n` would
        close the dialog: the rest would be keys of the screen below."""
        order = self.order()
        if not self._is_planning or key == "esc":
            self._early = False
        elif key == "n" and order is not None and ORDERS[type(order)].level == 3:
            self._early = True
            self.say("Read the plan first, then type. esc: cancel")
        return self._early

    def copy_command(self, command: str) -> None:
        """Copy the command line to the clipboard."""
        from plasmatui.ui.terminal import clipboard

        self.say(clipboard.copy(self.app, self.context.same_as(command)))

    def _may_override(self, plan: Plan) -> bool:
        return bool(plan.refused) and not self._override and self.context.role is Role.ADMIN

    def _may_break(self, plan: Plan) -> bool:
        return bool(plan.locked) and not self._break_lock and self.context.role is Role.ADMIN

    def _show_options(self) -> None:
        """The summary has only the options that stand out. Their letters work on every page."""
        every = self.plan is None or self._page == DETAILS or self._left_field or not report.affected_nodes(self.plan)
        rows = {"What": self.kinds(), "Options": self.options(), "Batches": self._paces()}
        for line, (label, row) in zip(self._option_lines, rows.items(), strict=True):
            shown = [
                option for option in row if option.chosen >= 0 and (every or (option.stands_out and label != "What"))
            ]
            units_ = [unit for option in shown for unit in option.units(named=label != "What")]
            units_ += self.more_options() if label == "Options" and every else []
            line.display = bool(units_)
            line.say_units([((f"{label:<{LABEL_WIDTH - 1}}", "role-muted"),), *units_])
        self._fit()

    def _changed(self) -> None:
        """Discard the shown plan after an option changed."""
        self.plan, self._overriding, self._override, self._break_lock = None, False, "", False
        self._guards, self._leaving = (), False
        self._show_options()
        self.more.say([])
        order = self.order()
        if self._planning is not None:
            self._planning.cancel()
        if order is None:
            self.offer(self._targets())
            return
        if missing := self.unfinished_input():
            self.question(self._targets(), 1, missing=missing)
            return
        if problem := order.wrong():
            self.question(self._targets(), 1, blocked=problem)
            return
        self.question(self._targets(), 1, missing=PLANNING)
        self._asked_at, self._waits_for = monotonic(), ""
        self._planning = spawn(self, self._ask(order), "plan")

    async def _ask(self, order: Order) -> None:
        try:
            plan = await self.ask_plan(order)
        except (EngineError, EngineUnreachableError) as error:
            reason = error.problem.message if isinstance(error, EngineError) else str(error)
            self.more.say([])
            self.question(self._targets(), 1, blocked=reason)
        else:
            self.plan = self.seen(plan)
            self._show_plan(self.plan)
        if monotonic() - self._asked_at >= LONG:
            text = f"The plan for {order_words(order)} {fold(self.targets)} is ready to review."
            self.app.screen_stack[0].post_message(BellRequested(text))

    async def ask_plan(self, order: Order) -> Plan:
        """Raises as `Link.ask`."""
        request = wire.PlanOrder(order, self.targets, choice=self.pace(), retry=self.retries)
        if self._pending is not None and self._pending.request == request:
            reply = await self.context.link.ask(wire.AskPlan(self._pending.number))
            assert isinstance(reply, wire.PlanReply)
            return reply.plan
        if self._pending is not None:
            self._pending = None
            self.escape_word = "cancel"
            self.say("")
        return await self.context.link.plan(request, self._progress)

    def seen(self, plan: Plan) -> Plan:
        """Return the plan as it is shown."""
        return plan

    def _show_plan(self, plan: Plan) -> None:
        """Ask for the confirmation that the plan needs: a key, its phrase, or first the cluster's name if the guard
        refuses it."""
        lines = self._plan_lines(plan)
        self._offer_steps(plan)
        self._show_options()
        welcome = self.context.store.welcome
        cluster = welcome.cluster if welcome is not None else ""
        workloads = _refusing_workloads(plan)
        if all(node.skipped for node in plan.nodes):
            where = plan.nodes[0].node if len(plan.nodes) == 1 else "any of these nodes"
            self.question(lines, plan.confirm, blocked=f"nothing can be done on {where}")
        elif plan.locked and not self._break_lock:
            way = f"{BREAK}: break the lock; " if self._may_break(plan) else ""
            self.question(lines, plan.confirm, blocked=f"{way}{plan.locked}")
        elif plan.refused and not self._override and not self._overriding:
            way = f" ({OVERRIDE}: override)" if cluster and self.context.role is Role.ADMIN else ""
            guard = f"{' and '.join(workloads)} check" if workloads else "quorum guard"
            self.question(lines, plan.confirm, blocked=f"The {guard} refuses{way}: {refusal_sentence(plan)}")
        elif plan.refused and not self._override and workloads:
            self.question(lines, 3, phrase=" ".join(workloads))
            self.verdict.say(
                [("this skips only the check that you name. The work it protects may stop", "bold role-error")]
            )
        elif plan.refused and not self._override:
            self.question(lines, 3, phrase=cluster)
            self.verdict.say(
                [("typing the cluster's name overrides the guard. The cluster may go down", "bold role-error")]
            )
        else:
            verb = "retry" if plan.order is None else order_words(plan.order)
            self.question(
                lines,
                plan.confirm,
                phrase=plan.phrase or self._phrase(),
                yes=f"{verb} {fold(report.affected_nodes(plan))}",
            )

    def _phrase(self) -> str:
        """Return the phrase to type on level 3 if the plan has none."""
        if len(self.targets) == 1:
            return self.targets[0]
        order = self.order()
        verb = order.brief().partition(" --")[0].rpartition(" ")[2] if order is not None else ""
        return f"{verb} {len(self.targets)}"

    def _targets(self) -> list[TextLine]:
        return [*self._step_warnings(), *target_node_lines(self.targets, self._now)]

    def _step_warnings(self) -> list[TextLine]:
        meant = self.context.meant
        others = [name for name in self.targets if name not in meant]
        unselected = f"This step acts on {fold(others)}, which you have not selected." if meant and others else ""
        lines = [text_line((unselected, "bold role-warning"), hang=2)] if unselected else []
        lines += self.context.fault
        if self.context.open_recipe is not None:
            lines.append(text_line((RECIPE, "bold role-busy"), (" opens the instructions.", "")))
        return lines

    def _now(self, name: str) -> list[TextPart]:
        hidden: TextPart = ("  (hidden by the filter)" if name in self.hidden_marks else "", "role-warning")
        return [self.now(name), hidden]

    def _has_options(self) -> bool:
        return bool(self.kinds() or self.options() or self._paces())

    def shows_options(self) -> bool:
        return self._page == DETAILS and self._has_options()

    def _pages(self, plan: Plan) -> list[str]:
        count = max((len(node.steps) for node in plan.nodes), default=0)
        options = " and options" if self._has_options() and self.app.size.width >= ROOMY else ""
        return ["summary", f"details{options}", *([f"{count} step{'s' * (count != 1)}"] if count else [])]

    def _offer_steps(self, plan: Plan) -> None:
        pages = self._pages(plan)
        self.more.say([], [(f" {STEPS}", "bold role-busy"), (f" {pages[(self._page + 1) % len(pages)]} ", "")])
        if self._pending is not None:
            self.say(f"{BACKGROUND}: decide later")

    def _plan_lines(self, plan: Plan) -> list[TextLine]:
        glyph = self.context.glyphs
        if self._page == STEP_LIST:
            return self._step_lines(plan)
        if self._page == DETAILS:
            refusal = labelled_lines(
                {"Refused": [[(report.refusal_reason(plan), "role-error")]] if plan.refused else []}
            )
            return [*refusal, *plan_overview_lines(glyph, plan, self._now), *detail_lines(plan)]
        summary = summary_page(self.context, plan, STEPS)
        return [*self.reason_lines(), *self._step_warnings(), *summary]

    def reason_lines(self) -> list[TextLine]:
        """Return why the question is asked, if the user has not just chosen the order."""
        return []

    def _step_lines(self, plan: Plan) -> list[TextLine]:
        lines: list[TextLine] = []
        alike = {} if self._every else report.node_groups_with_same_steps(plan)
        for names, first in (alike or {(node.node,): node for node in plan.nodes if not node.skipped}).items():
            lines += [
                text_line((f"On {'each of ' * (len(names) > 1)}{fold(names)}:", "bold")),
                *report.node_step_lines(first),
            ]
        if alike:
            lines.append(text_line((f"    Commands are shown for {next(iter(alike.values())).node}.", "role-muted"),
                                   (f"  {EVERY}", "bold role-busy"), (" shows all", "")))  # fmt: skip
        return [*lines, *report.inventory_diff_lines(plan), text_line(("", "")), text_line(*self._same_as(plan.cli))]

    def _same_as(self, command: str) -> tuple[TextPart, ...]:
        shown = self.context.same_as(command)
        return ("same as: ", "role-muted"), (shown, "role-muted"), (f"  {SAME}", "bold role-busy"), (" copy", "")

    def accepted(self) -> None:
        plan = self.plan
        if plan is None:
            return
        if self._pending is not None and all(
            each.number != self._pending.number for each in self.context.store.pending
        ):
            self.question(self._plan_lines(plan), plan.confirm, blocked=ANSWERED)
            return
        if self._overriding and not self._override:
            self._override, self._guards = self.phrase, _refusing_workloads(plan)
            if plan.confirm == 3:  # destructive orders need their own phrase
                self.phrase_input.value = ""
                self._show_plan(plan)
                return
        self.context.left_out = tuple(each.node for each in plan.nodes if each.skipped)
        self.dismiss(self.request(plan, "" if self._guards else self._override))


def _refusing_workloads(plan: Plan) -> tuple[str, ...]:
    """Return the workloads whose guards refuse a plan, none if the quorum guard refuses a node, too."""
    refusals = plan.verdict.refused.values()
    if not all(each.services for each in refusals):
        return ()
    return tuple(sorted({service for each in refusals for service in each.services}))
