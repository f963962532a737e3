"""Lines of a boot that may explain its failure although no rule knows them: which lines good boots have too, and which
few to show. `knowledge/suspicion.py` judges their words."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from plasmatui.knowledge.suspicion import ODD, Candidate, by_likelihood, is_survived, shape
from plasmatui.model.boot import Signal, SignalKind

K = SignalKind

LAST: Final = "last"
"""Code of the line after which a console fell silent. It says where the boot hangs, so it counts even if good boots
have it."""

BEFORE_PROMPT: Final = "before-prompt"
"""Code of the lines right before a prompt. They are shown with it, and are never ranked."""

SHAPES_KEPT: Final = 8192
_ENDS: Final = frozenset({K.REBOOT, K.POWER_OFF, K.PANIC, K.EMERGENCY})


class NormalLines:
    """The shapes of alarming lines in boots that came up, of any node. The oldest are forgotten first."""

    def __init__(self) -> None:
        self._shapes: dict[str, None] = {}

    def __contains__(self, signal: Signal) -> bool:
        return shape(signal.evidence.text) in self._shapes

    def add(self, signals: Iterable[Signal]) -> None:
        """Add lines of a good boot."""
        for signal in signals:
            key = shape(signal.evidence.text)
            self._shapes.pop(key, None)
            self._shapes[key] = None
        while len(self._shapes) > SHAPES_KEPT:
            del self._shapes[next(iter(self._shapes))]

    def add_console(self, signals: Iterable[Signal]) -> None:
        """Add the lines of each boot on a console that reached its login."""
        lines: list[Signal] = []
        ran = False
        for signal in signals:
            if signal.kind is K.SUSPECT:
                lines.append(signal)
            elif signal.kind is K.LOGIN:
                self.add(lines)
                lines = []
            elif signal.kind in _ENDS or (signal.kind is K.FIRMWARE and ran):
                lines = []  # that boot did not come up
            ran = signal.kind is K.KERNEL or (ran and signal.kind is not K.FIRMWARE)


def ranked(suspects: Sequence[tuple[int, Signal]], progress: int, normal: NormalLines) -> list[Signal]:
    """Return the lines that good boots do not have and that are not known to be harmless, the most suspicious first.

    Args:
        suspects: each with the order of the last signal before it. progress: order of the last sign of progress.
    """
    unusual = [
        (order, line)
        for order, line in suspects
        if line.code == LAST or not (line.code == BEFORE_PROMPT or line in normal or is_survived(line.evidence.text))
    ]
    # The records of an event log have numbers of their own, and count as near the end.
    console = unusual[0][1].evidence.file if unusual else ""
    end = max((line.evidence.line for _, line in unusual if line.evidence.file == console), default=0)
    candidates = [
        Candidate(each.text, each.line if each.file == console else end, line.status or ODD, order < progress)
        for order, line in unusual
        for each in (line.evidence,)
    ]
    return [unusual[index][1] for index in by_likelihood(candidates)]
