"""Analyse the end of an output: the phase in which it ended, and the lines that may explain why.

Lines that do not explain it are ignored: consequences of a failure (`Reason: 1 dependency failed`), normal messages,
commands that scripts trace (`+ rm -rf`), places in the code, and warnings.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from plasmatui.knowledge.suspicion import suspicious
from plasmatui.model.words import Stage
from plasmatui.nix.lines import is_noise
from plasmatui.nix.rules.rule import Place, Source

_MARK: Final = re.compile(
    r"^### (.+) ###$|^Done\. The new configuration is|^(?:Activation successful|All done!|Deployment confirmed)"
    r"|^Success activating.*done!"
)
"""Lines that show that all earlier steps were successful: a new phase of nixos-anywhere, or the end of an update."""
_FINISHED: Final = re.compile(
    r"^(?:### Done! ###$|Done\. The new configuration is|Activation successful|All done!|Deployment confirmed"
    r"|installation finished!)"
)
"""Last messages of nixos-anywhere, nixos-rebuild, colmena, deploy-rs and nixos-install in a successful run."""
_NEVER_RAN: Final = re.compile(r"switch-to-configuration.*cannot execute")
"""colmena reports success even after this line."""
_NO_INSTALLER: Final = re.compile(r"Failed to kexec into")
_SWITCH: Final = re.compile(
    r"^(?:updating (?:GRUB|systemd-boot)|Checking switch inhibitors|stopping the following units|activating the "
    r"configuration|NOT restarting the following|installing the boot loader|Skipping \"/|Installing Lanzaboote"
    r"|Activating (?:system )?profile|Creating activation waiter)",
    re.IGNORECASE,
)
_ACTIVATION: Final = re.compile(r"^activating the configuration")
"""Start of the activation. The boot loader is installed before it."""
_RUN: Final = re.compile(r"^Activating profile `")
_UNDOES: Final = re.compile(r"De-activating due to error")
_NOT_UNDONE: Final = re.compile(r"(?i)error de-activating")
"""`_RUN`, `_UNDOES` and this pattern match when deploy-rs begins with a node, rolls back to its old generation, and
fails at that (src/bin/activate.rs)."""
_SWITCHED: Final = re.compile(
    r"while switching to the new configuration|Failed to install bootloader|^Activation failed"
    r"|/bin/switch-to-configuration.*returned non-zero"
)
_BUILD: Final = re.compile(
    r"(?:builder for|Cannot build|build of) '|\.nix:\d|while evaluating|… while |^(?:Evaluation|Build) failed"
    r"|^Failed to (?:build|evaluate)|^building the system configuration"
)
_DISKO: Final = re.compile(
    r"^\++ (?:sgdisk|wipefs|parted|partprobe|mkfs|mkswap|zpool|zfs|cryptsetup|mdadm|pvcreate|vgcreate|lvcreate|btrfs"
    r"|mount |disko_devices_dir|device=/dev/)"
)
_BOOT_LOADER: Final = re.compile(r"File \"/nix/store/[^\"]*systemd-boot|/bin/bootctl'|install-grub\.(?:pl|sh)")
_COPY: Final = re.compile(r"^copying (?:\d+ paths?|closure)|^(?:Pushing|Failed to push) system |^Copying profile ")
_COPY_TO: Final = re.compile(r"^copying path '[^']+' to 'ssh")
_TRACE: Final = re.compile(r"^\++ ")
_CLEANUP: Final = re.compile(r"^\+ (?:rm -rf|umount /tmp/|umount -R|cleanup|exit |set )")
_TOP: Final = re.compile(r"^\S")
_KERNEL: Final = re.compile(r"^\[ *\d+\.\d+\] ")
_BUILDER: Final = re.compile(r"^(?:\s+|[\w.+-]+)> ")

_WARNING: Final = re.compile(
    r"^(?:evaluation |trace: )*warning: (?!the following (?:user )?units failed|error\(s\) occurred"
    r"|do not know how to make this configuration bootable)",
    re.IGNORECASE,
)
_FENCE: Final = re.compile(r"^\s*(?:```.*|\.\.\.|\[\.\.\.\]|\[SNIP\])$")
"""Quotes and separators that people add around pasted lines."""
_PYTHON: Final = re.compile(r"^Traceback |^  File \"|^\s+[~^]+$|CalledProcessError")
_FOLLOWS: Final = re.compile(
    "|".join(
        (
            r"Reason: \d+ dependenc(?:y|ies) failed",
            r"\d+ dependenc(?:y|ies) of derivation .* failed to build|dependencies couldn't be built",
            r"^error: --- \w*Error -+|^(?:error: )?while evaluating ",
            r"systemd\[1\]: ",
            r"Build failed due to failed dependency",
            r"error: build of .* failed$",
            r"unexpected end-of-file|write of \d+ bytes: Broken pipe|Disconnected from",
            r"^Connection to \S+ closed\.?$",
            r"returned non-zero exit status|exited with error code|bad exit code|exited with non-zero",
            r"did you forget to use --ask-sudo-password",
            r"error\(s\) occurred while switching",
            r"^(?:gzip|xz|zstd): .*unexpected end|^tar: (?:Child returned|Error is not recoverable"
            r"|Exiting with failure)",
            r"^Died at \S*CopyClosure|falling back to old closure copying|failed on machine|Multiple exceptions \(",
            r"Remote output log:|dumping dmesg|check output above",
            r"use '--show-trace'|stack trace truncated|For full logs, run|^\s*nix log /nix/store|^\s*Output paths:"
            r"|^\s*/nix/store/\S+$",
            r"age: report unexpected or unhelpful errors",
            r"error de-activating|switching profile from version|removing profile version",
            r"De-activating due to error|Revoking previous deploys|Attempting to re-activate|Removing generation by ID",
            r"Failed to (?:deploy|push|build|evaluate|complete)\b.*(?:Last \d+ lines|requested operation|to \S+$)",
            r"note: (?:build failure may|keeping build)|compilation terminated|make(?:\[\d+\])?: \*\*\*",
            r"Process completed with exit code|local-exec provisioner error|Recipe .* failed",
        )
    )
)
WENT_ON: Final = re.compile(
    r"^(?:\+ |copying |building (?:'|Nix|the system)|these \d+ |Number of key|kexec/|machine will boot"
    r"|installing the boot|setting up /etc|"
    r"activating the|updating |restarting |reloading |starting the|the following new units|Done\. |Copied |Created |"
    r"[Ii]nstallation finished|umount: /mnt: not mounted|Downloading |evaluating )"
)
"""Messages at the start of a step. They show that the steps before were successful."""

_SSH: Final = re.compile(
    r"ssh|SSH|Permission denied|Host key|HOST IDENTIFICATION|authentication|^@|known_hosts|host key|^Offending|"
    r"man-in-the-middle|eavesdropping|fingerprint|^SHA256:|system administrator"
)
_NO_CONNECTION: Final = re.compile(r"ssh: |kex_exchange_identification: |Connection (?:closed|reset|timed out|to )")
ERROR: Final = re.compile(r"^\s*(?:\S+: )?(?:error|fatal|fatal error|aborted):\s*\S", re.IGNORECASE)
"""A line that clearly reports a failure."""

SOFT_ERROR: Final = re.compile(
    r"\b(?:error|fail(?:ed|ure)?|fatal|cannot|can't|could not|couldn't|unable|denied|refused|invalid|missing|unknown"
    r"|malformed|corrupt(?:ed)?|aborted|not (?:found|allowed|permitted|supported|valid)|no such|does not|doesn't|died"
    r"|in the way|timed? ?out|mismatch|busy)\b",
    re.IGNORECASE,
)

_GAVE_UP: Final = re.compile(
    r"returned non-zero exit status|CalledProcessError|occurred while switching|bad exit code|exited with error code"
    r"|[Mm]ain process exited|^(?:Failed to |Operation failed with error|Command '|error: build of )"
    r"|^\S*/nix/store/\S+: line \d+: "
)
"""Last messages of programs that fail."""
_LAST: Final = 6
_LAST_WORD: Final = re.compile(
    r"^(?!ssh|.*[Ww]arning).*(?:command not found|No such file or directory|does not exist|core dumped"
    r"|Assertion .*failed|Permission denied|Read-only file system|Invalid argument)(?: \(os error \d+\))?\W*$"
)
"""Last lines that do not occur in a successful run."""

_MOST: Final = 250
"""Number of lines to search. Lines further from the end do not explain it."""


@dataclass(frozen=True, slots=True)
class Ending:
    """The analysed end of an output.

    Attributes:
        lines: the whole output. begin: start of its last phase. telling: indices of lines after it that may say why.
        command: index of the last command that a script traced, None for none.
        went_back: the program then returned to the old system. `lines` end before that.
        assumed: nothing shows the place.
    """

    lines: Sequence[str]
    begin: int
    place: Place
    telling: tuple[int, ...]
    command: int | None = None
    went_back: bool = False
    assumed: bool = False

    @property
    def gave_up(self) -> bool:
        """Whether the last lines are those of a program that failed. disko's script cleans up at its end."""
        cleaned = self.place is Place.DISKS and any(_CLEANUP.match(line) for line in self.lines[-3:])
        ended = any(_GAVE_UP.search(line) for line in self.lines[self.begin :][-_LAST:])
        return self.went_back or cleaned or ended or any(_LAST_WORD.search(self.lines[at]) for at in self.telling[-1:])

    @property
    def in_boot_loader(self) -> bool:
        """Whether a boot loader's installer failed."""
        return any(_BOOT_LOADER.search(line) for line in self.lines[self.begin :])

    @property
    def warnings(self) -> list[int]:
        """Return the warnings of the last phase. Those of programs that try again, and of good runs, are ignored."""
        last = ((at, self.lines[at]) for at in range(self.begin, len(self.lines))[-_MOST:])
        return [at for at, line in last if _WARNING.match(line) and "retrying" not in line and not is_noise(line)]

    def source(self, at: int) -> Source:
        """Return which program wrote a line."""
        if _KERNEL.match(self.lines[at]):
            return Source.KERNEL
        return Source.BUILDER if _BUILDER.match(self.lines[at]) else Source.PROGRAM

    def went_on(self, at: int) -> bool:
        """Whether a step began after this line."""
        return any(WENT_ON.match(line) for line in self.lines[at + 1 :] if not _CLEANUP.match(line))

    def suspects(self) -> list[int]:
        """Return the lines that report a failure, the likeliest cause first. Those of a kernel are a dump of its log,
        which may go back for days."""
        own = ((at, self.lines[at]) for at in self.telling if self.source(at) is not Source.KERNEL)
        return [at for at, _ in suspicious(own)]

    def overcome(self, at: int) -> bool:
        """Whether an SSH error was resolved: a later step succeeded, or failed for an unrelated reason."""
        return any(
            WENT_ON.match(line) or (ERROR.match(line) and not _SSH.search(line))
            for line in (self.lines[each] for each in range(at + 1, len(self.lines)))
            if not _FOLLOWS.search(line) and not _CLEANUP.match(line)
        )


def read(lines: Sequence[str], where: Stage | Place | None) -> Ending:
    """Find the last phase. `where` is what is already known about it."""
    lines = _without_indentation(lines)
    undone = _undone_at(lines)
    if undone is not None:  # the activation that follows is that of the old system
        return replace(read(lines[:undone], where or Place.SWITCH), went_back=True)
    never_ran = next((at for at, line in enumerate(lines) if _NEVER_RAN.search(line)), len(lines))
    marks = [at for at, line in enumerate(lines[:never_ran]) if _MARK.match(line)]
    # nixos-anywhere notices that kexec did not take only when it has gathered the facts again.
    if len(marks) > 1 and "into kexec" in lines[marks[-2]] and any(map(_NO_INSTALLER.search, lines[marks[-1] :])):
        marks, where = marks[:-1], Place.KEXEC
    begin = marks[-1] + 1 if marks else 0
    mark = lines[begin - 1] if marks else ""
    place = where if isinstance(where, Place) else _place(where, mark, lines[begin:])
    if place is Place.SWITCH:
        begin = next((at for at in range(begin, len(lines)) if _SWITCH.match(lines[at])), begin)
        begin = next((at for at in range(len(lines) - 1, begin, -1) if _ACTIVATION.match(lines[at])), begin)
    if place is Place.DISKS:
        shown = range(len(lines) - 1, begin - 1, -1)
        command = next((at for at in shown if lines[at].startswith("+ ") and not _CLEANUP.match(lines[at])), None)
        telling = tuple(at for at in _telling(lines, begin) if command is None or at > command)
        return Ending(lines, begin, place, telling, command)
    return Ending(lines, begin, place, _telling(lines, begin))


def read_foreign(lines: Sequence[str], stage: Stage | None) -> Ending:
    """Find the last phase of an output that need not come from nix on this host."""
    end = read(lines, stage)
    return replace(end, assumed=end.place is Place.HOST and not any(map(_BUILD.search, end.lines[end.begin :])))


def _undone_at(lines: Sequence[str]) -> int | None:
    """Return the line at which the last run began to undo a failed activation, if that did not fail, too."""
    last_run = max((at for at, line in enumerate(lines) if _FINISHED.match(line) or _RUN.match(line)), default=0)
    at = next((at for at in range(last_run, len(lines)) if _UNDOES.search(lines[at])), None)
    return None if at is None or any(map(_NOT_UNDONE.search, lines[at:])) else at


def is_finished(lines: Sequence[str]) -> bool:
    """Whether the program reported its end, and no further step or run began."""
    for line in map(str.strip, reversed(lines)):
        if _FINISHED.match(line):
            return True
        if _MARK.match(line) or WENT_ON.match(line):
            return False
    return False


def _without_indentation(lines: Sequence[str]) -> Sequence[str]:
    """Remove common indentation: people paste whole outputs with spaces before each line."""
    depth = min((len(line) - len(line.lstrip()) for line in lines if line.strip()), default=0)
    return [line[depth:] for line in lines] if depth else lines


def boot_loader(lines: Sequence[str]) -> Ending:
    """Return the part of an installation that installs the boot loader, regardless of what follows."""
    marks = [at for at, line in enumerate(lines) if _MARK.match(line)]
    begin = next((at for at in marks if "Installing NixOS" in lines[at]), 0)
    end = next((at for at in marks if at > begin), len(lines))
    return Ending(lines[:end], begin, Place.INSTALL, _telling(lines[:end], begin))


def _place(stage: Stage | None, mark: str, lines: Sequence[str]) -> Place:
    if mark.startswith("### Building"):
        return Place.NODE_BUILD if "disko" in mark else Place.ROOT_BUILD
    copied = any(_COPY.match(line) or _COPY_TO.match(line) for line in lines)
    if stage is None:
        if any(_DISKO.match(line) for line in lines):
            return Place.DISKS
        if any(_SWITCH.match(line) or _SWITCHED.search(line) for line in lines):
            return Place.SWITCH
        return Place.COPY if copied else Place.HOST
    if stage is Stage.DISKO:
        return Place.LOAD if copied and "Formatting" not in mark else Place.DISKS
    return _PLACES.get(stage, Place.HOST)


_PLACES: Final = {
    Stage.FACTS: Place.LOGIN,
    Stage.KEXEC: Place.KEXEC,
    Stage.CLOSURE_COPY: Place.COPY,
    Stage.EXTRA_FILES: Place.FILES,
    Stage.BOOTLOADER: Place.INSTALL,
    Stage.REBOOT: Place.REBOOT,
}


def _telling(lines: Sequence[str], begin: int) -> tuple[int, ...]:
    """Return the lines that report a failure. If there are none, return those that only follow from one."""
    found: list[int] = []
    following: list[int] = []
    warned = traced = False
    waited = _ended_wait(lines)
    for at in range(begin, len(lines)):
        line = lines[at]
        if at in waited and _NO_CONNECTION.match(line):
            continue
        if _TOP.match(line):
            warned, traced = bool(_WARNING.match(line)), False
        if _PYTHON.search(line):
            traced = True
            continue
        if warned or (traced and line.startswith("    ")) or _TRACE.match(line) or _FENCE.match(line) or is_noise(line):
            continue
        (following if _only_follows(lines, at) else found).append(at)
    if not any(SOFT_ERROR.search(lines[at]) for at in found):
        found = sorted((*found, *(at for at in following if SOFT_ERROR.search(lines[at]))))
    return tuple(found[-_MOST:])


def _ended_wait(lines: Sequence[str]) -> range:
    """Return the lines of colmena's wait for a reboot, if it has ended. colmena tries ssh until the node answers."""
    begin = next((at for at, line in enumerate(lines) if line.startswith("Waiting for reboot")), len(lines))
    end = next((at for at in range(begin, len(lines)) if lines[at].startswith("Rebooted")), begin)
    failed = any(line.startswith(("Reboot failed", "Failed to reboot")) for line in lines)
    return range(begin, len(lines) if failed else end)


def _only_follows(lines: Sequence[str], at: int) -> bool:
    """Whether the line only reports the consequence of another failure. nix needs two lines for that."""
    if _FOLLOWS.search(lines[at]):
        return True
    after = lines[at + 1] if at + 1 < len(lines) else ""
    return "Cannot build '" in lines[at] and _FOLLOWS.search(after) is not None
