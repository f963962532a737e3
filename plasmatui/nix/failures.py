"""Explain why a nix program failed: map its exit code and the end of its output to a finding.

Used for installations, updates, images and `replay`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final

import msgspec

from plasmatui.knowledge.suspicion import OTHERWISE, guess, kind_of, suspicious
from plasmatui.knowledge.suspicion import message as without_stamp
from plasmatui.knowledge.words import compiled
from plasmatui.model.findings import FINDINGS
from plasmatui.model.words import Stage
from plasmatui.nix import output_tail
from plasmatui.nix.failure_rules import all_rules, rules_by_file
from plasmatui.nix.output_tail import ERROR, SOFT_ERROR, WENT_ON, Ending
from plasmatui.nix.plain_output import STAMP, printed_lines
from plasmatui.nix.programs import KILLED
from plasmatui.nix.rules.rule import Place, Rule, Source

LAST_LINES: Final = 400
EVIDENCE: Final = 8
"""Maximum number of lines of evidence."""
BEFORE: Final = 4
"""Maximum number of lines of evidence before the main one: programs often print the reason before they stop."""
SUSPECTS: Final = 3
"""Number of suspicious lines that are shown where no rule knows the cause."""
_BUILDS: Final = (Place.HOST, Place.NODE_BUILD, Place.ROOT_BUILD)
_NEAR: Final = 3
_LOG: Final = 40
"""Number of lines after the main one that may contain a build log."""
_FOLLOWED: Final = 16
"""Number of lines after the main one that are searched for more evidence."""
_READ_ON: Final = "Correct what its lines report; `journalctl -b` on the node has more."
_READ_AROUND: Final = "Read the lines shown here and those around them."

_PLACES: Final = {
    Place.HOST: ("build-failed", "the build"),
    Place.LOGIN: ("install-failed", "looking at the node"),
    Place.KEXEC: ("kexec-failed", "the switch to the installer"),
    Place.NODE_BUILD: ("build-failed", "the build on the node"),
    Place.ROOT_BUILD: ("build-failed", "the build on the node"),
    Place.LOAD: ("install-copy-failed", "copying disko's script"),
    Place.DISKS: ("install-failed", "formatting the disks"),
    Place.COPY: ("install-copy-failed", "copying the system"),
    Place.FILES: ("install-copy-failed", "copying the extra files"),
    Place.INSTALL: ("install-failed", "nixos-install"),
    Place.SWITCH: ("activation-failed", "the activation"),
    Place.REBOOT: ("install-failed", "the reboot"),
}
_GAVE_UP: Final = re.compile(
    r"grub-install: error|installation of GRUB .*failed|install-grub\.pl line|Failed to install bootloader"
    r"|^(?:subprocess\.)?\w*(?:Error|Exception): |do not know how to make this configuration bootable"
)
"""Last messages of boot loaders' installers. Older systems then continue, and nixos-anywhere reports success."""
_JOURNAL: Final = re.compile(rf"^{STAMP}(?!systemd\[)[\w@.-]+\[\d+\]: ")
"""Journal lines of a unit, printed after its state."""
_PARTS: Final = re.compile(r"^\s*(?:\d*\s*\||…|at /|\(stack)")
"""Places in the code and steps of an evaluation. They are not the reason."""


class Failure(msgspec.Struct, frozen=True):
    """An explained failure.

    Attributes:
        id: of a finding in the catalogue.
        message: one line: what happened and why, without the node's name.
        evidence: cleaned lines that show it: the main one first, then those around it.
        remedy: what to do; "" to use the catalogue's remedy.
        places: line numbers of the evidence in the output, from 0.
    """

    id: str
    message: str
    evidence: tuple[str, ...] = ()
    remedy: str = ""
    places: tuple[int, ...] = ()


def explain(code: int | None, output: bytes | str, stage: Stage | Place | None = None) -> Failure:
    """Explain why a run failed.

    Args:
        code: exit code; None if the run was ended by a timeout.
        output: the end of stdout and stderr, merged; nix's internal-json is converted to text.
        stage: current stage of an installation; None for work on this host, or if only the output shows it.
    """
    end = output_tail.read(lines_of(output), stage)
    return _after_going_back(end, _explain(end, code, stage))


def _explain(end: Ending, code: int | None, stage: Stage | Place | None) -> Failure:
    found = _by_rules(end)
    if found is not None:
        return found
    finding, what = _part(end)
    if code in KILLED:
        return _by_rules(output_tail.read(("Killed",), stage)) or Failure(finding, f"{what} was ended by force")
    ended = "did not end in time" if code is None else f"ended with code {code}"
    at = _reason(end, end.telling)
    if at is None:
        return Failure(finding, f"{what} {ended} and said nothing", (), _remedy(end, finding))
    return _unknown(end, at, ended)


def find(lines: Sequence[str], stage: Stage | None) -> Failure | None:
    """Explain why an output without a known exit code ended. Return None if it may still continue, or was
    successful."""
    end = output_tail.read_foreign(lines, stage)
    found = _by_rules(end)
    if found is not None:
        return _after_going_back(end, found)
    at = _reason(end, end.telling if end.gave_up else [at for at in end.telling if ERROR.match(lines[at])])
    if end.went_back:
        return _after_going_back(end, _explain(end, 1, stage) if at is None else _unknown(end, at, "failed"))
    if at is not None and not SOFT_ERROR.search(lines[at]) and at not in end.suspects():
        return None
    if at is None or end.went_on(at):
        return None
    return _unknown(end, at, "failed")


def _after_going_back(end: Ending, failure: Failure) -> Failure:
    """Add to a failure that the program has rolled back already."""
    if failure.id != "activation-failed" or not end.went_back:
        return failure
    remedy = failure.remedy or _READ_ON
    return msgspec.structs.replace(failure, remedy=f"{remedy} The node has already rolled back to its old system.")


def find_unfinished(lines: Sequence[str], stage: Stage | None) -> Failure | None:
    """Return the most suspicious lines of an output that just ends, or None if its last step has none."""
    end = output_tail.read(lines, stage)
    # Programs warn while they retry, which explains a hang, though no failure.
    retries = [(at, lines[at]) for at in range(end.begin, len(lines)) if "retrying" in lines[at].lower()]
    suspects = (*end.suspects(), *(at for at, _ in suspicious(retries)))
    places = tuple(dict.fromkeys(at for at in suspects if not end.went_on(at)))[:SUSPECTS]
    if not places:
        return None
    sentence, check = guess(lines[places[0]])
    places = tuple(sorted(places))
    return Failure(
        "cause-unknown",
        f"The output ends here, and no rule knows why. {sentence}",
        tuple(lines[at] for at in places),
        f"{check} {OTHERWISE}" if check else _READ_AROUND,
        places,
    )


def is_known(lines: Sequence[str]) -> bool:
    """Whether a rule explains these lines, which may be a piece of an output without its beginning."""
    end = output_tail.read(lines, None)
    found = _by_rules(end, (rule for rule in all_rules() if not rule.retried and not rule.places))
    return found is not None and not re.match(STAMP, found.evidence[0])  # a line of some other program's log


def find_ignored(lines: Sequence[str]) -> Failure | None:
    """Explain why there is no boot loader although the program reported success. Return None if there is one."""
    end = output_tail.boot_loader(lines)
    gave_up = any(_GAVE_UP.search(line) for line in end.lines[end.begin :])
    return _by_rules(end, rules_by_file()["bootloader"]) if gave_up else None


def lines_of(output: bytes | str) -> list[str]:
    """Return the last lines of an output, cleaned."""
    data = output.encode("utf-8", "surrogatepass") if isinstance(output, str) else output
    return [line for _, line in printed_lines(data.split(b"\n"))][-LAST_LINES:]


def _part(end: Ending) -> tuple[str, str]:
    """Return the finding for a failure that no rule explains, and the step that failed."""
    if end.in_boot_loader:
        return "bootloader-failed", "installing the boot loader"
    return ("cause-unknown", "the run") if end.assumed else _PLACES[end.place]


def _remedy(end: Ending, finding: str) -> str:
    """Return what to do about a failure that no rule explains; "" for the catalogue's remedy."""
    if finding == "cause-unknown":
        return _READ_AROUND
    written = finding == "install-failed" and end.place in (Place.DISKS, Place.INSTALL)
    return f"{FINDINGS[finding].remedy} The node's disk may be half written." if written else ""


def _unknown(end: Ending, at: int, ended: str) -> Failure:
    """Return a failure that no rule explains. `at`: its most useful line."""
    finding, what = _part(end)
    places = _evidence(end, at)
    lines = tuple(end.lines[each] for each in places)
    return _guessed(end, Failure(finding, f"{what} {ended}: {_words(end, at)}", lines, _remedy(end, finding), places))


def _guessed(end: Ending, failure: Failure) -> Failure:
    """Add the most suspicious lines to a failure that says only what ended, and the kind of cause that the likeliest of
    them names."""
    suspects = [at for at in end.suspects() if _is_context(end.lines[at])][:SUSPECTS]
    places = tuple(dict.fromkeys((*failure.places[:1], *suspects[:1], *failure.places, *suspects)))[:EVIDENCE]
    failure = msgspec.structs.replace(failure, evidence=tuple(end.lines[at] for at in places), places=places)
    kind = kind_of(end.lines[suspects[0]]) if suspects else None
    # Options and source code may be named after anything, so there only a reason counts.
    if kind is None or (end.place in _BUILDS and not kind.reason):
        return failure
    words = _words(end, suspects[0])
    quoted = "" if words[-40:] in failure.message else f": {words}"
    return msgspec.structs.replace(
        failure,
        message=f"{failure.message.rstrip('.')}. {kind.cause} (a guess){quoted}",
        remedy=f"{kind.remedy} {failure.remedy or (_READ_ON if end.went_back else FINDINGS[failure.id].remedy)}",
    )


def _by_rules(end: Ending, rules: Iterable[Rule] | None = None) -> Failure | None:
    """Return the failure of the first rule that names a line. Good runs have warnings, too, so a warning counts only
    beside a failure that a rule knows, and only if nothing succeeded after it."""
    rules = tuple(all_rules() if rules is None else rules)
    found = _first_match(end, rules, end.telling)
    if found is not None and (warnings := [at for at in end.warnings if not end.went_on(at)]):
        return _first_match(end, rules, sorted({*end.telling, *warnings}))
    return found


def _first_match(end: Ending, rules: Sequence[Rule], lines: Sequence[int]) -> Failure | None:
    by_source = {source: [at for at in lines if end.source(at) is source] for source in Source}
    for rule in rules:
        if rule.places and end.place not in rule.places:
            continue
        for at in by_source[rule.source]:
            found = rule.pattern.search(end.lines[at])
            if found is None or (rule.near and not _is_near(end, at, rule.near)):
                continue
            if rule.retried and end.overcome(at):
                continue
            if end.assumed and rule.places and rule.id == "build-failed" and not end.lines[at].startswith("error:"):
                continue  # a full disk, say, stops a build only if nix reports it
            root = _root(end, at, rule)
            return _failure(end, at, rule, found) if root is None else root
    return None


def _is_near(end: Ending, at: int, pattern: str) -> bool:
    around = range(max(end.begin, at - _NEAR), min(len(end.lines), at + _NEAR + 1))
    return any(compiled(pattern).search(end.lines[each]) for each in around)


def _root(end: Ending, at: int, rule: Rule) -> Failure | None:
    """Return the failure that an earlier line reports, if that line is the cause."""
    if not rule.roots:
        return None
    before = tuple(each for each in range(end.begin, at) if compiled(rule.roots).search(end.lines[each]))
    others = [other for other in all_rules() if other is not rule]
    return _first_match(replace(end, telling=before, command=None), others, before) if before else None


def _failure(end: Ending, at: int, rule: Rule, found: re.Match[str]) -> Failure:
    groups = {name: value or "" for name, value in found.groupdict().items()}
    groups["what"] = _part(end)[1]
    here = "this host" if end.place in (Place.HOST, Place.LOGIN, Place.COPY) else "the node"
    fetcher = "the node" if end.place is Place.COPY else here  # the node itself fetches paths from binary caches
    message, remedy = (
        text.replace("HERE", here).replace("FETCHER", fetcher).format_map(groups)
        for text in (rule.message, rule.remedy)
    )
    dumped = [each for each in reversed(end.telling) if end.source(each) is Source.KERNEL]
    after = dict.fromkeys((*dumped, *range(at + 1, min(len(end.lines), at + _FOLLOWED))))
    more = [each for each in after if rule.follow and compiled(rule.follow).search(end.lines[each])]
    if rule.say_next and more:
        message += f": {without_stamp(end.lines[more[0]]).removeprefix('- ')}"
    if rule.vague or rule.log:
        why = _why(end, at) if rule.vague else _logged(end, at)
        reason = end.lines[at][found.end() :].partition(": ")[2] or ("" if why is None else _words(end, why))
        message += f": {reason}" if reason else ""
    places = _evidence(end, at, more)
    failure = Failure(rule.id, message, tuple(end.lines[each] for each in places), remedy, places)
    return _guessed(end, failure) if rule.vague or rule.log else failure


def _evidence(end: Ending, at: int, more: Sequence[int] = ()) -> tuple[int, ...]:
    """Return the main line, the command that wrote it, and lines before and after it. Each text appears once, and lines
    about successful steps are omitted."""
    before = [each for each in end.telling if at - 2 * BEFORE <= each < at and _is_context(end.lines[each])]
    errors = [each for each in before if SOFT_ERROR.search(end.lines[each])]
    after = more or [each for each in end.telling if at < each <= at + 2 and _is_context(end.lines[each])]
    command = () if end.command is None else (end.command,)
    chosen = (at, *command, *(errors or before[-2:])[-BEFORE:], *after)
    texts = {end.lines[each]: each for each in reversed(chosen)}
    return tuple(each for each in chosen if texts[end.lines[each]] == each)[:EVIDENCE]


def _is_context(line: str) -> bool:
    return not _PARTS.match(line) and not WENT_ON.match(line)


def _why(end: Ending, at: int) -> int | None:
    """Return the line with the reason for this one: in the log of a build or unit, before it, or else after it."""
    before = [each for each in end.telling if at - 2 * BEFORE <= each < at]
    after = [each for each in end.telling if at < each <= at + BEFORE]
    earlier = next((each for each in end.suspects() if each < at and end.place is Place.KEXEC), None)
    found = (_logged(end, at), earlier, _soft(end, before), _soft(end, after))
    return next((each for each in found if each is not None), None)


def _logged(end: Ending, at: int) -> int | None:
    """Return the first error in the log of a build or unit that follows this line, or else the unit's last message."""
    after = [each for each in end.telling if at < each < at + _LOG and "--- Error ---" not in end.lines[each]]
    unit = [each for each in after if _JOURNAL.match(end.lines[each])]
    old = "log lines:" in end.lines[at]  # nix up to 2.3 prints log lines without a prefix
    log = [each for each in after if end.source(each) is Source.BUILDER or (old and end.lines[each].startswith("  "))]
    found = _soft(end, log or unit or [each for each in after if ERROR.match(end.lines[each])])
    return found if found is not None or not unit else unit[-1]


def _soft(end: Ending, places: Sequence[int]) -> int | None:
    found = [at for at in places if SOFT_ERROR.search(end.lines[at]) and _is_context(end.lines[at])]
    return found[0] if found else None


def _reason(end: Ending, places: Sequence[int]) -> int | None:
    """Return the most useful line: the innermost one of a nix error, or else the first that reports a failure."""
    errors = [at for at in places if ERROR.match(end.lines[at])]
    if errors:
        inner = [at for at in errors if end.lines[at].startswith(" ") and not end.lines[at].lstrip().startswith(">")]
        return inner[-1] if inner else errors[0]
    found = next((at for at in end.suspects() if at in places and _is_context(end.lines[at])), _soft(end, places))
    return found if found is not None else places[-1] if places else None


def _words(end: Ending, at: int) -> str:
    """Return the text of a line without the prefix that all errors have."""
    return re.sub(r"^(?:(?:[\w.+-]*>|error:|fatal:|aborted:) +)+", "", _JOURNAL.sub("", end.lines[at]).strip())
