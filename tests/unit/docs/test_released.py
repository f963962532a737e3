"""What was released stays: names that users, their scripts and their files hold on to. They may only grow.

`tests/data/released/names.json` has them. Whoever adds something need not touch it.
"""

from __future__ import annotations

import importlib
import json
from functools import cache
from typing import Any

import pytest

from tests.support.surface import DATA, SURFACE, arguments, protocol, wire_hash

HELP = {
    "commands": "Keep the command or option; one that has a new name keeps the old one as a second, hidden name.",
    "exit codes": "Scripts compare these numbers: take a new number for a new meaning.",
    "metrics": "Dashboards and alerts ask for these names: keep them beside new ones.",
    "steps": "Write the old id beside the new one in STEPS (plasmatui/journal/format1_steps.py).",
    "actions": "Write the old id with the new one into FORMER (plasmatui/ui/commands/actions.py).",
    "findings": "Alerts and `plasmatui explain` name these ids: keep them.",
    "routes": "Machines boot from these addresses: keep them.",
    "inventory": "People's inventories have these keys: keep reading them.",
    "python": "Scripts use these names: let the old module import what moved, and give a new argument a default.",
    "stored": "Journals have these fields and words: keep them, and give new ones a default.",
}


@cache
def released() -> dict[str, dict[str, Any]]:
    found = json.loads(DATA.read_text(encoding="utf-8"))
    assert isinstance(found, dict)
    return found


pytestmark = pytest.mark.filterwarnings("ignore:plasmatui.* is now :DeprecationWarning")  # old names are the point


@pytest.mark.parametrize("kind", [kind for kind in SURFACE if kind != "python"])
def test_what_was_released_is_still_there(kind: str) -> None:
    now, before = SURFACE[kind](), released()[kind]
    gone = [name for name in before if name not in now]
    gone += [f"{name}: {part}" for name in before if name in now for part in before[name] if part not in now[name]]
    assert not gone, f"released, and gone now: {', '.join(gone)}. {HELP[kind]}"


def test_what_scripts_may_import_is_still_there() -> None:
    wrong = [problem for name, before in released()["python"].items() if (problem := changed(name, before))]
    assert not wrong, f"released, and other now: {'; '.join(wrong)}. {HELP['python']}"


def test_a_star_import_of_the_client_gives_its_names() -> None:
    names: dict[str, object] = {}
    exec("from plasmatui.client import *", names)
    assert {"EngineClient", "connect_or_start", "START_LIMIT"} <= names.keys()


def changed(name: str, before: list[str]) -> str:
    """What is wrong with a public name, "" when it can be used as it was."""
    try:
        thing = found(name)
    except (ImportError, AttributeError):
        return f"{name} is gone"
    now = arguments(thing)
    names = [each.rstrip("=") for each in now]
    kept = [each.rstrip("=") for each in before]
    if [each for each in names if each in kept] != kept:
        return f"{name} took {', '.join(before)}"
    needed = [each for each in now if not each.endswith("=") and each not in before]
    return f"{name} needs {', '.join(needed)}" if needed and before else ""


def found(name: str) -> object:
    """A module, or what stands in one."""
    words = name.split(".")
    for end in range(len(words), 1, -1):
        try:
            thing: object = importlib.import_module(".".join(words[:end]))
        except ModuleNotFoundError:
            continue
        for word in words[end:]:
            thing = getattr(thing, word)
        return thing
    raise ImportError(name)


def test_a_released_protocol_means_what_it_meant() -> None:
    before = released()["wire"].get(protocol())
    assert before in (None, wire_hash()), (
        f"the structs of plasmatui/model/wire.py changed since the release that speaks protocol {protocol()}: raise "
        "PROTOCOL there, so that an engine and a program of different versions tell each other"
    )


def test_a_change_is_found() -> None:
    assert changed("plasmatui.text.clean_line", ["text", "colour="]) == "plasmatui.text.clean_line took text, colour="
    assert changed("plasmatui.text.clean_line", ["limit="]) == "plasmatui.text.clean_line needs text"
    assert changed("plasmatui.text.shiny", []) == "plasmatui.text.shiny is gone"
    assert changed("plasmatui.shiny", []) == "plasmatui.shiny is gone"
