"""Progress is by time: from this operation, else this site's earlier ones, else defaults."""

from __future__ import annotations

import pytest

from plasmatui.model.operation import NodeRecord, Pace
from plasmatui.model.progress import DEFAULTS, Estimate, estimate
from plasmatui.model.step import Phase
from tests.ui.fake import NOW
from tests.ui.pipelines import INSTALL, UPDATE, in_waves, row

NAMES = [f"n{number}" for number in range(41)]


def test_every_phase_has_a_default() -> None:
    assert set(DEFAULTS) == set(Phase)


@pytest.mark.parametrize("ago", [0, 50, 300, 600])
def test_with_usual_times_what_is_left_is_what_it_will_take(ago: int) -> None:
    found = estimate([row("n1", INSTALL, NOW - ago, usual=1.0)], NOW)
    assert found == Estimate(633, 633 - ago)


def test_a_first_run_is_guessed_from_the_defaults() -> None:
    found = estimate([row("n1", INSTALL, NOW - 60)], NOW)
    assert (found.guessed, found.words(found.left)) == (True, "about 12m")


def test_a_phase_that_is_overdue_never_completes_by_itself() -> None:
    assert 0.9 < estimate([row("n1", INSTALL[:2], NOW - 90, usual=0.1)], NOW).fraction < 1


def test_waves_take_what_the_canary_took() -> None:
    found = estimate(in_waves(NAMES, UPDATE, 4, ago=54 + 216 + 16), NOW)
    assert found == Estimate(54 * 41 / 16 + 11 * 216, 10 * 216 - 16)


def test_nodes_share_the_places_of_the_pace() -> None:
    waiting = [row(name, INSTALL, NOW + 1, usual=1.0) for name in NAMES[:8]]
    assert estimate(waiting, NOW, Pace(parallel=2)).left == 4 * 633
    assert estimate(waiting, NOW, Pace(stagger=10)).left == 70 + 633


def test_without_phases_nothing_is_claimed() -> None:
    assert estimate([NodeRecord("n1")], NOW).fraction is None


def test_on_quick_machines_a_first_run_still_makes_progress() -> None:
    quick = tuple((step, seconds / 20) for step, seconds in INSTALL)
    found = estimate([row("n1", quick, NOW - 16)], NOW)
    assert 0.45 < found.fraction < 0.55, "it installs"
