"""Options of all operations: what to show, what to confirm, pace, output format."""

from __future__ import annotations

import functools
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeVar

import click

from plasmatui import units
from plasmatui.model.operation import PaceChoice, Plan

F = TypeVar("F", bound=Callable[..., Any])


@dataclass(frozen=True)
class OrderOptions:
    """Values of these options.

    Attributes:
        confirm: phrase that confirms a destructive plan, empty if not given.
        override_quorum: the cluster's name, to override the quorum guard.
        override: workloads whose guard alone is overridden.
        break_lock: ignore other users' locks, as an admin.
        steps: the plan is printed with all its steps, however long it is.
    """

    plan: bool = False
    yes: bool = False
    confirm: str = ""
    parallel: int | None = None
    stagger: float | None = None
    per_rack: int | None = None
    detach: bool = False
    as_json: bool = False
    override_quorum: str = ""
    break_lock: bool = False
    override: tuple[str, ...] = ()
    steps: bool = False

    @property
    def choice(self) -> PaceChoice:
        """The parts of the pace that were given."""
        return PaceChoice(self.parallel, self.stagger, self.per_rack)

    def refusal(self, plan: Plan) -> str:
        """Return why the guards refuse a plan in spite of the overrides, or ""."""
        return "" if self.overrides(plan) else plan.refused

    def overrides(self, plan: Plan) -> bool:
        """Whether the overrides let a plan run even if the guards refuse it."""
        return bool(self.override_quorum) or plan.verdict.lets_one_pass(self.override)

    @property
    def unattended(self) -> bool:
        """Whether the order is confirmed in advance, so that nobody is expected to read or answer."""
        return (self.yes or bool(self.confirm)) and not self.plan


def _seconds(ctx: click.Context, param: click.Parameter, text: str | None) -> float | None:
    """Convert `2`, `2s`, `500ms` or `1m` to seconds."""
    if text is None:
        return None
    seconds = units.parse_duration(text.strip() + ("s" if text.strip()[-1:].isdecimal() else ""))
    if seconds is None:
        raise click.BadParameter(f"{text!r} is not a duration; write 2, 2s, 500ms or 1m", ctx, param)
    return seconds


_PLAN = click.option("--plan", is_flag=True, help="Dry run: print the plan without changing anything.")
_STEPS = click.option("--steps", is_flag=True, help="Like --plan, with all details, steps and commands.")
_YES = click.option(
    "--yes", "-y", is_flag=True, help="Do not ask for confirmation. If a question comes up later, that node is stopped."
)
_CONFIRM = click.option(
    "--confirm",
    metavar="PHRASE",
    default="",
    help="The plan's confirmation phrase, such as `wipe 12`. To destroy data, --yes is not enough.",
)
_PACE = (
    click.option("--parallel", type=click.IntRange(1), metavar="N", help="Maximum number of nodes at a time."),
    click.option(
        "--stagger",
        callback=_seconds,
        metavar="S",
        help="Delay between starting one node and the next. No effect on a rolling reboot, update or rollback.",
    ),
    click.option(
        "--per-rack", type=click.IntRange(1), metavar="N", help="Maximum number of nodes at a time in each rack."
    ),
)
_DETACH = click.option("--detach", is_flag=True, help="Start the operation, print its number, and exit.")
_OVERRIDE = click.option(
    "--override-quorum",
    metavar="CLUSTER",
    default="",
    help="Override every guard. Give the cluster's name as confirmation.",
)
_OVERRIDE_ONE = click.option(
    "--override",
    metavar="SERVICE",
    multiple=True,
    help=(
        "Skip the safety check for this Kubernetes, Slurm or Ceph service. `busy` restarts a node despite a shutdown "
        "inhibitor, a running package manager, or processes that `--run` left behind. All other checks still apply."
    ),
)
_BREAK = click.option(
    "--break-lock", is_flag=True, help="Continue on nodes that others have locked. Only admins may do this."
)
_JSON = click.option("--json", "as_json", is_flag=True, help="Machine-readable output.")


def order_options(function: F) -> F:
    """Add the options of an operation that destroys nothing. The command gets them as `options: OrderOptions`."""
    return _gather(function, _PLAN, _STEPS, _YES, *_PACE, _DETACH, _OVERRIDE, _OVERRIDE_ONE, _BREAK, _JSON)


def wiping_options(function: F) -> F:
    """As `order_options`, with `--confirm`, for operations that destroy data."""
    return _gather(function, _PLAN, _STEPS, _YES, _CONFIRM, *_PACE, _DETACH, _OVERRIDE, _OVERRIDE_ONE, _BREAK, _JSON)


def retry_options(function: F) -> F:
    """As `wiping_options`, without the pace: a retry uses that of the first try."""
    return _gather(function, _PLAN, _STEPS, _YES, _CONFIRM, _DETACH, _OVERRIDE, _OVERRIDE_ONE, _BREAK, _JSON)


def _gather(function: F, *decorators: Callable[[Any], Any]) -> F:
    @functools.wraps(function)
    def command(*args: Any, **kwargs: Any) -> Any:
        given = {name: kwargs.pop(name) for name in OrderOptions.__dataclass_fields__ if name in kwargs}
        given["plan"] = given["plan"] or given["steps"]
        return function(*args, options=OrderOptions(**given), **kwargs)

    for decorate in reversed(decorators):
        command = decorate(command)
    return command  # type: ignore[return-value]
