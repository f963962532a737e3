"""Typical duration of boot stages: the median over successful boots, by profile and stage."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from statistics import median

from plasmatui.journal.boots import SAMPLES, Duration
from plasmatui.model.boot import BootTimeline
from plasmatui.model.words import Stage

ENOUGH = 3
"""Fewest durations needed for a typical time."""

GOOD = ("installer-up", "healthy")

_LAST = {"installer-up": Stage.INSTALLER_UP, "healthy": Stage.FIRST_BOOT}
"""The stages that complete a boot."""

_OF_DISK = frozenset((Stage.DISK_BOOT, Stage.FIRST_BOOT))
_BEFORE = frozenset((Stage.OVERRIDE_SET, Stage.POWERING_ON, Stage.FIRMWARE))
"""Stages that every boot has, whatever it boots from."""


class UsualTimes:
    """Collects durations. `profiles` holds the profile of each node."""

    def __init__(self) -> None:
        self.profiles: dict[str, str] = {}
        self._samples: dict[tuple[str, Stage], deque[float]] = {}
        self._medians: dict[tuple[str, Stage], float] = {}
        self._learned: dict[str, tuple[int, set[Stage]]] = {}
        self._wholes: dict[tuple[str, str], dict[tuple[str, int], float]] = {}
        self._sizes: dict[tuple[str, Stage], int] = {}

    def recall(self, durations: Iterable[Duration], boots: Iterable[BootTimeline] = ()) -> None:
        """Restore durations from the journal, oldest first."""
        for each in durations:
            self._add(each)
        for boot in boots:
            self._learn_whole(boot)

    def whole(self, boot: BootTimeline) -> float | None:
        """Return the typical seconds of a whole boot on such machines, separately for disk and network boots. None if
        unknown or if there is no boot."""
        profile = self.profiles.get(boot.node, "")
        stages = {span.stage for span in boot.stages}
        known = [outcome for outcome in GOOD if (profile, outcome) in self._wholes]
        if stages & _OF_DISK:
            known = ["healthy"]
        elif stages - _BEFORE:
            known = ["installer-up"]
        samples = self._wholes.get((profile, known[0])) if len(known) == 1 else None
        return median(samples.values()) if samples else None

    def size(self, node: str, stage: Stage) -> int | None:
        """Return the bytes that a stage last transferred on a node with the same profile."""
        return self._sizes.get((self.profiles.get(node, ""), stage))

    def _learn_whole(self, boot: BootTimeline) -> None:
        last = next((span for span in boot.stages if span.stage is _LAST.get(boot.outcome)), None)
        first = boot.stages[0] if boot.stages else None
        if first is None or first.stage not in _BEFORE or first.begin is None or last is None or last.end is None:
            return  # its begin was not seen
        profile = self.profiles.get(boot.node, "")
        samples = self._wholes.setdefault((profile, boot.outcome), {})
        samples[boot.node, boot.number] = last.end - first.begin
        if len(samples) > SAMPLES:
            del samples[next(iter(samples))]
        self._sizes.update({(profile, span.stage): span.bytes for span in boot.stages if span.bytes})

    def of(self, node: str, stage: Stage) -> float | None:
        """Return the typical seconds of a stage on nodes with the same profile, None if there are too few samples."""
        key = (self.profiles.get(node, ""), stage)
        usual = self._medians.get(key)
        if usual is None:
            samples = self._samples.get(key)
            if samples is None or len(samples) < ENOUGH:
                return None
            usual = self._medians[key] = median(samples)
        return usual

    def learn(self, boot: BootTimeline) -> list[Duration]:
        """Add the durations of a successful boot. Each stage of a boot counts once."""
        if boot.outcome not in GOOD:
            return []
        self._learn_whole(boot)
        number, stages = self._learned.get(boot.node, (0, set()))
        if number != boot.number:
            stages = set()
        new = [
            Duration(boot.node, boot.number, self.profiles.get(boot.node, ""), span.stage, span.end - span.begin)
            for span in boot.stages
            if span.state == "done"
            and not span.inferred
            and span.begin is not None
            and span.end is not None
            and span.stage not in stages
        ]
        for each in new:
            self._add(each)
        self._learned[boot.node] = (boot.number, stages | {each.stage for each in new})
        return new

    def _add(self, each: Duration) -> None:
        key = (each.profile, each.stage)
        self._samples.setdefault(key, deque(maxlen=SAMPLES)).append(each.seconds)
        self._medians.pop(key, None)
        number, stages = self._learned.get(each.node, (0, set()))
        self._learned[each.node] = (each.boot, stages | {each.stage} if number == each.boot else {each.stage})
