"""The card that booted becomes a node's first, and the production network keeps its card."""

import pytest

from plasmatui.inventory.loader import load
from plasmatui.inventory.text.edit import Editor

MACS = {letter: f"52:54:00:00:00:0{letter}" for letter in "abcd"}
BOND = "bond: {mode: active-backup, cards: [1, 2]}"
PRODUCTION = "production_ip: 10.0.200.5"


@pytest.mark.parametrize(
    ("before", "more", "booted", "after"),
    [
        ("", "", "a", "a"),
        ("abc", "", "a", "abc"),
        ("abc", "", "c", "cba"),
        ("ab", "", "b", "ba"),
        ("a", "", "d", "da"),
        ("a", PRODUCTION, "d", "d"),
        ("ab", PRODUCTION, "d", "dba"),
        ("abc", PRODUCTION, "c", "cba"),
        ("ab", PRODUCTION, "b", "ab"),
        ("ab", BOND, "b", "ab"),
        ("ab", BOND, "c", "abc"),
    ],
)
def test_order_of_the_cards_after_a_boot(tmp_path, before, more, booted, after):
    path = tmp_path / "inventory.yaml"
    networks = "networks: {production: {cidr: 10.0.200.0/24}}"
    node = f"    mac: {[MACS[each] for each in before]}\n    {more}\n"
    path.write_text(f"version: 1\ncluster: {{name: lab}}\n{networks}\nnodes:\n  n1:\n{node}")
    editor = Editor(path)
    editor.boots_with("n1", MACS[booted], "10.0.100.7")
    editor.edit().apply()
    found = load(path).nodes["n1"]
    assert (found.macs, found.provisioning_ip) == (tuple(MACS[each] for each in after), "10.0.100.7")
