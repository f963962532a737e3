"""The example of each rule in `knowledge/nix` is its test."""

import pytest

from plasmatui.nix import output_tail
from plasmatui.nix.failure_rules import rules_by_file
from plasmatui.nix.failures import _by_rules, explain, lines_of
from plasmatui.nix.rules.rule import Place

RULES = {f"{name}-{index}": rule for name, rules in rules_by_file().items() for index, rule in enumerate(rules, 1)}


@pytest.mark.parametrize("rule", RULES.values(), ids=RULES)
def test_example_is_explained_by_its_rule_and_by_no_earlier_one(rule):
    assert any(
        explain(1, rule.example, place) == _by_rules(output_tail.read(lines_of(rule.example), place), [rule])
        for place in rule.places or Place
    )
    assert rule.remedy == "" or rule.remedy.endswith(".")
