"""Types of the catalogue of findings: the description of a finding, and the signs by which it is recognised."""

import msgspec

from plasmatui.model.parts import Verdict
from plasmatui.model.words import Severity


class FindingKind(msgspec.Struct, frozen=True):
    """An entry of the catalogue. `remedy` is a sentence that says what to do, with the key or command.
    `command`, `machine`, `verdict`: see `catalogue.Entry`."""

    id: str
    severity: Severity
    cause: str
    remedy: str
    command: str = ""
    machine: str = ""
    verdict: Verdict = Verdict.FAILED


class Sign(msgspec.Struct, frozen=True):
    """A sign of a finding: `seen` describes it in a sentence or two, `example` has lines of logs, consoles and
    programs."""

    seen: str
    example: tuple[str, ...]
