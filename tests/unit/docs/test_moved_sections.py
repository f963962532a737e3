"""A pointer into the manual that a released version printed still leads to its text."""

import json
from pathlib import Path

import pytest

from plasmatui import knowledge
from plasmatui.base.manual_pages import find_page
from plasmatui.cli.main import run

RELEASED = json.loads((Path(__file__).parents[2] / "data/released/headings.json").read_text())
"""The anchors of each hand-written page. Those of generated pages are names, which test_released.py checks."""


def test_every_released_heading_is_found():
    lost = [
        f"{page}#{anchor}"
        for page, anchors in RELEASED.items()
        for anchor in anchors
        if find_page(page).find_section(anchor) is None
    ]
    assert lost == [], "add these to plasmatui/knowledge/moved_sections.yaml"


def test_every_redirect_has_a_target():
    for page, targets in knowledge.read_yaml_file("moved_sections").items():
        assert find_page(page).moved_sections().keys() == targets.keys()


@pytest.mark.parametrize(
    ("pointer", "heading"),
    [
        ("hooks be-told-of-faults", "## Send alerts by webhook or mail"),
        ("docs/repair.md#a-new-board-or-card", "## Replace a mainboard or NIC"),
        ("repair fix-a-failed-unit", "## Fix a failed unit"),
        ("repair mirror", "## Replace a mirror's disk"),
    ],
)
def test_help_follows_an_old_pointer(capsys, pointer, heading):
    assert run(["help", *pointer.split()]) == 0
    assert capsys.readouterr().out.startswith(f"{heading}\n")


def test_links_of_a_moved_section_are_relative_to_its_new_page(capsys):
    assert run(["help", "repair", "restart-automatically"]) == 0
    assert "plasmatui help restarts find-out-why-a-node-restarts" in capsys.readouterr().out
