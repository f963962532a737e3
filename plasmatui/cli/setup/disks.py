"""The question of `plasmatui setup` which disks get a node's system."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from plasmatui.cli.output import note, table
from plasmatui.cli.setup.questions import Questions
from plasmatui.setup.flake import Candidate


def usual_disks(found: Sequence[Candidate]) -> Sequence[Candidate]:
    """Return the disks that leave no real choice: the only one, or two that are blank or a mirror already."""
    if len(found) == 1:
        return found
    if len(found) == 2 and found[0].pairing and found[0].pairing == found[1].pairing:
        return found
    return ()


def ask_disks(node: str, found: Sequence[Candidate], questions: Questions, usual: Sequence[Candidate]) -> list[str]:
    """Return the names of the chosen disks. `usual`: those of the default answer, if there is one."""
    rows = ((str(number), disk.title, disk.contents, disk.name) for number, disk in enumerate(found, 1))
    note(table(("", "DISK", "CONTENTS", "NAME"), rows))
    default = " ".join(str(found.index(disk) + 1) for disk in usual)
    question = f"Disk for the system of {node} (two make a mirror)"
    return questions.ask(question, "--disk", None, partial(_chosen, found=found), default or None)


def _chosen(text: str, found: Sequence[Candidate]) -> list[str]:
    by_number = {str(number): disk.name for number, disk in enumerate(found, 1)}
    numbers = dict.fromkeys(text.replace(",", " ").split())
    if not 1 <= len(numbers) <= 2 or numbers.keys() - by_number.keys():
        raise ValueError(f"expected one or two of the numbers 1 to {len(found)}")
    return [by_number[number] for number in numbers]
