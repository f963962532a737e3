"""Read the progress of nixos-anywhere from its output (stdout and stderr merged). Errors are not judged here.

Progress marks are lines `### TEXT ###` on stdout (nixos-anywhere.sh, `step`, 1.0 and later). disko's script traces its
commands as `+ COMMAND`. nix prints one line for each path that it copies.
"""

from __future__ import annotations

import re
from typing import Final

import msgspec

from plasmatui.model.words import Stage
from plasmatui.nix.lines import LineSplitter, is_noise, shown
from plasmatui.nix.plain_output import plain

LONGEST: Final = 1 << 16

_MARK: Final = re.compile(r"^### (.+) ###$")
_MARKS: Final = (
    ("Uploading install SSH keys", Stage.FACTS),
    ("Gathering machine facts", Stage.FACTS),
    ("Generating ", Stage.FACTS),
    ("Switching system into kexec", Stage.KEXEC),
    ("Building disko script", Stage.DISKO),
    ("Formatting hard drive with disko", Stage.DISKO),
    ("Uploading the system closure", Stage.CLOSURE_COPY),
    ("Building the system closure", Stage.CLOSURE_COPY),
    ("Copying extra files", Stage.EXTRA_FILES),
    ("Installing NixOS", Stage.BOOTLOADER),
    ("Rebooting", Stage.REBOOT),
    ("Waiting for the machine to become", Stage.REBOOT),
    ("Uploading ", Stage.DISKO),  # LOCAL to REMOTE: keys of encrypted disks
)
_ORDER: Final = {stage: place for place, stage in enumerate(Stage)}
_DISKO_STEP: Final = re.compile(
    r"^\+ (?:wipefs|sgdisk --align-end|mkfs\.|mkswap|mkfs |mdadm --create|cryptsetup|zpool create|lvcreate|vgcreate|"
    r"pvcreate|btrfs subvolume create|mount )"
)
_DEVICE: Final = re.compile(r"^\+ device=(/dev/\S+)$")
_PATHS: Final = re.compile(r"^copying (\d+) paths?\.\.\.$")
_PATH: Final = re.compile(r"^copying path '/nix/store/[^-']*-([^']*)'")


class AnywhereState(msgspec.Struct, frozen=True):
    """Progress of a run.

    Attributes:
        stage: None before the first mark. A run never goes back: facts that are gathered again belong to kexec.
        text: current activity, for display.
        steps: number of disko's steps begun: partitions, file systems, mounts. disk: the current one.
        paths, paths_expected: of the current or last copy: begun, and in total.
        percent: of the stage, if known.
        done: nixos-anywhere reported success.
        unpinned: ssh accepted an unknown host key, so the pinned keys were not used.
    """

    stage: Stage | None = None
    text: str = ""
    steps: int = 0
    disk: str = ""
    paths: int = 0
    paths_expected: int = 0
    percent: float | None = None
    done: bool = False
    unpinned: bool = False


class AnywhereProgress:
    """Reads the output in chunks of any size. `state` covers all complete lines."""

    def __init__(self) -> None:
        self.state = AnywhereState()
        self._lines = LineSplitter(LONGEST)

    def feed(self, data: bytes) -> AnywhereState:
        for line in self._lines.feed(data):
            self.take(plain(shown(line)))
        return self.state

    def finish(self) -> AnywhereState:
        """Process the last line after the end of the output."""
        for line in self._lines.finish():
            self.take(plain(shown(line)))
        return self.state

    def take(self, line: str) -> AnywhereState:
        """Process one line of text."""
        mark = _MARK.match(line)
        if mark is not None:
            self._mark(mark.group(1))
        elif line.startswith("Warning: Permanently added "):
            self._set(unpinned=True)
        elif not is_noise(line):
            self._detail(line)
        return self.state

    def _mark(self, text: str) -> None:
        if text == "Done!":
            self._set(done=True, text="done", percent=100.0)
            return
        found = next((stage for begin, stage in _MARKS if text.startswith(begin)), None)
        if found is None:
            self._set(text=text)
        else:
            self._enter(found, text)

    def _enter(self, stage: Stage, text: str) -> None:
        now = self.state.stage
        if now is None or _ORDER[stage] > _ORDER[now]:
            # The script copies disko's script before it says that it begins to format.
            self._set(stage=stage, text=text, paths=0, paths_expected=0, percent=None)
        else:
            self._set(text=text)

    def _detail(self, line: str) -> None:
        if (found := _PATHS.match(line)) is not None:
            if self.state.stage in (Stage.FACTS, Stage.KEXEC):
                self._enter(Stage.DISKO, "copying disko's script")
            self._set(paths=0, paths_expected=int(found.group(1)[:9]))
        elif (found := _PATH.match(line)) is not None:
            self._copying(found.group(1))
        elif (found := _DEVICE.match(line)) is not None:
            self._set(disk=found.group(1))
        elif line.startswith("+"):
            if _DISKO_STEP.match(line):
                self._set(steps=self.state.steps + 1, text=line[2:])
        else:
            self._set(text=line)

    def _copying(self, name: str) -> None:
        expected = self.state.paths_expected
        paths = min(self.state.paths + 1, expected) if expected else self.state.paths + 1
        percent = self.state.percent
        if expected and self.state.stage is Stage.CLOSURE_COPY:
            percent = max(percent or 0.0, 100.0 * (paths - 1) / expected)  # the last one has only begun
        self._set(paths=paths, percent=percent, text=f"copying {name}")

    def _set(self, **changes: object) -> None:
        self.state = msgspec.structs.replace(self.state, **changes)
