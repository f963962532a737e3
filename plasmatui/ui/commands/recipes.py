"""A recipe of the manual, for one node."""

from __future__ import annotations

from typing import Final

from plasmatui.base.pages import find_page
from plasmatui.model.findingkind import Recipe
from plasmatui.model.findings import FINDINGS
from plasmatui.model.judgement import judge
from plasmatui.report.lines import TextLine, text_line
from plasmatui.ui.context import Context
from plasmatui.ui.screens.docs import Place

EXAMPLE_NODE: Final = "node07"


def place_of(context: Context, recipe: Recipe, node: str, task: str = "", *, says_more: bool = False) -> Place:
    """Return the recipe with the node's name in it, below the faults that it is for, or else below the `task`.
    A task that `says_more` than these faults is shown with them."""
    page = find_page(recipe.page)
    is_in_manual = page is not None and page.section(recipe.heading) is not None  # a site's own findings are not
    facts: list[TextLine] = []
    for fault in judge(context.store.state(node)).faults:
        kind = FINDINGS.get(fault.finding.id)
        if kind is None or recipe != kind.recipe_for(fault.part):
            continue
        if fault.part is not None and fault.part.serial:
            facts.append(text_line((f"{node}: {fault.part.short_name}, serial number {fault.part.serial}", "bold")))
        facts.append(text_line((f"{node}: {fault.describe(context.clock())}", "role-warning")))
        has_own_remedy = kind.recipe is None and fault.finding.remedy != kind.remedy
        if has_own_remedy or not is_in_manual:
            facts.append(text_line((fault.finding.remedy.replace("NODE", node), "")))
    if task and (says_more or not facts):
        facts.append(text_line((task, "bold")))
    if facts:
        facts.append(text_line())
    # The list of findings quotes examples of evidence. With this node's name, they would pass for its own.
    placeholder = "NODE" if recipe.heading in FINDINGS else EXAMPLE_NODE
    return Place(recipe.page, recipe.heading, facts=tuple(facts), names={placeholder: node})
