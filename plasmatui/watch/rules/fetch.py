"""Findings while iPXE (or another loader) fetches script, kernel and initial RAM disk."""

from __future__ import annotations

from dataclasses import dataclass

from plasmatui.model.boot import Signal, SignalKind
from plasmatui.model.words import Stage
from plasmatui.watch.boot_file_names import Role, is_optional, name_of, path_of
from plasmatui.watch.facts import Mark, is_boot_client
from plasmatui.watch.rules import remedies
from plasmatui.watch.rules.diagnosis import Case, Hit, Rule, file_of, ipxe_errors, last_file
from plasmatui.watch.rules.image_not_started import image_of
from plasmatui.watch.rules.ipxe_errors import (
    Errno,
    errno_of,
    failed_with,
    image_status,
    is_certificate,
    is_image_refused,
    is_no_memory,
    is_nothing_to_boot,
    san_device,
    tls_fault,
    was_started,
)
from plasmatui.watch.rules.transfer import (
    came_to_nothing,
    console_of,
    http_unreachable,
    stage_of,
    system_lacks,
    too_large,
    truncated,
)
from plasmatui.watch.stages import ORDER

K = SignalKind
_STAGE = {Role.SCRIPT: Stage.IPXE_SCRIPT, Role.KERNEL: Stage.HTTP_KERNEL, Role.INITRD: Stage.HTTP_INITRD}
_GONE = frozenset({400, 401, 403, 404, 410})
PATIENCE = 30.0
"""Seconds that a program started by iPXE may be silent."""


@dataclass(slots=True)
class _Failure:
    """A file that could not be fetched, with the signals of servers and console."""

    file: str
    server: list[Signal]
    console: list[Signal]
    status: int | None


def _past(case: Case, stage: Stage, mark: Mark) -> bool:
    return case.reading.position() > ORDER[stage] and case.reading.overcome(mark, stage)


def _went_on(case: Case, mark: Mark) -> bool:
    """Whether a new file was fetched afterwards: scripts try several names in turn."""
    fetched = case.reading.facts.find(K.IPXE_FETCHED, K.HTTP_REQUEST)
    return any(m.first_order > mark.last_order and (m.first.status or 200) < 300 for m in fetched)


def _failure(case: Case, role: Role) -> _Failure | None:
    """Find a file of this role that the server does not have or refuses."""
    stage, reading = _STAGE[role], case.reading
    server: list[Signal] = []
    console: list[Signal] = []
    named = ""
    for mark in reading.facts.find(K.HTTP_REQUEST, K.HTTP_ERROR, K.TFTP_ERROR):
        status, code = mark.first.status, mark.first.code
        bad = status in _GONE if mark.kind is K.HTTP_REQUEST else code in ("not-found", "denied")
        if not bad or is_optional(mark.first.file) or (role is Role.SCRIPT and _went_on(case, mark)):
            continue
        if reading.role(mark.first.file) is role and not _past(case, stage, mark) and _is_boot(mark):
            server.append(mark.first)
    for mark in ipxe_errors(case):
        missing = failed_with(mark, Errno.ENOENT, Errno.EACCES, Errno.EPERM) and not is_certificate(mark)
        if not missing or is_nothing_to_boot(mark) or _past(case, stage, mark) or _unknown_command(case, mark):
            continue
        if role is Role.SCRIPT and _went_on(case, mark):
            continue
        if (file := file_of(case, mark)) and reading.role(file) is role:
            console.append(mark.first)
            named = named or file
    if not server and not console:
        return None
    if console and not server and _optional(case, stage, console[0]):
        return None
    file = next((s.file for s in server if s.file), named)
    status = next((s.status for s in server if s.status is not None), None)
    return _Failure(file, server, console, status)


def _is_boot(mark: Mark) -> bool:
    """Whether a request belongs to the boot, not to curl or a browser on the same machine later."""
    return mark.kind is not K.HTTP_REQUEST or is_boot_client(mark.first)


def _optional(case: Case, stage: Stage, error: Signal) -> bool:
    """Whether the missing file is autoexec.ipxe, which iPXE always looks for and rarely finds (ipxe issue 1327)."""
    return stage is Stage.IPXE_SCRIPT and "autoexec.ipxe" in f"{error.file} {error.evidence.text}"


def _told(failure: _Failure) -> list[Signal]:
    return [*failure.server[:3], *failure.console[:2]]


def _missing(case: Case, role: Role, what: str) -> Hit | None:
    failure = _failure(case, role)
    if failure is None:
        return None
    name = path_of(failure.file)
    denied = failure.status in (401, 403) or any(s.code == "denied" for s in failure.server)
    if not failure.server and errno_of(failure.console[0].code) in (Errno.EACCES, Errno.EPERM):  # HTTP 401, 403
        cause = f"The server refuses {name} ({failure.console[0].code}): {what} cannot be fetched."
        return Hit(cause, _told(failure), remedies.READABLE)
    if denied:
        cause = f"The server refuses {name} ({failure.status or 'permission denied'}): {what} cannot be fetched."
    elif failure.status is not None or failure.server:
        cause = f"The server does not have {name} ({failure.status or 'not found'}): {what} cannot be fetched."
    else:
        cause = f"iPXE could not get {name} ({failure.console[0].code}): {what} is not on the server."
    sent = [
        m.last
        for m in case.reading.facts.find(K.HTTP_REQUEST)
        if m.first.status in (200, 206) and path_of(m.first.file) == name
    ]
    if failure.console and not failure.server and sent:
        cause += f" The server's log says that it was sent ({sent[-1].status})."
    return Hit(cause, _told(failure) + sent[:1], remedies.READABLE if denied else "")


def _script_missing(case: Case) -> Hit | None:
    hit = _missing(case, Role.SCRIPT, "the boot script")
    if hit is not None and hit.evidence[0].kind is K.TFTP_ERROR:
        hit.remedy = remedies.MENU_FILE
    return hit


def _kernel_missing(case: Case) -> Hit | None:
    return _missing(case, Role.KERNEL, "the kernel")


def _initrd_missing(case: Case) -> Hit | None:
    hit = _missing(case, Role.INITRD, "the initial RAM disk")
    if hit is not None:
        return hit
    named = [m for m in case.reading.facts.find(K.UNIT_FAILED) if m.first.code == "initrd-name"]
    panic = case.reading.facts.find(K.PANIC)
    without = any(m.first.code == "rootfs" for m in panic)
    if named and (without or case.reading.position() < ORDER[Stage.KERNEL_START]):
        fetched = [m.last for m in case.reading.facts.find(K.IPXE_FETCHED)][-1:]
        cause = f"The kernel's arguments name the initrd {named[0].first.file}, and no file was loaded under that name."
        remedy = "Use the same NAME in `initrd --name NAME URL` and `initrd=NAME` in the boot script."
        return Hit(cause, [*fetched, named[0].first], remedy=remedy)
    if _no_memory(case) is not None:
        return None  # iPXE hangs up as soon as it reads the size, so the server has sent nothing
    for mark in case.reading.facts.find(K.HTTP_REQUEST, K.TFTP_DONE):
        empty = mark.last.bytes == 0 and mark.bytes == 0 and mark.first.status in (200, None)
        if (
            empty
            and case.reading.role(mark.first.file) is Role.INITRD
            and came_to_nothing(case)
            and mark.first.code != "HEAD"
        ):
            cause = f"The server sent {path_of(mark.first.file)} with 0 bytes: the initial RAM disk is empty."
            if panic:
                cause += " The kernel then panicked because it had no root file system."
            return Hit(cause, [mark.first, *console_of(case, mark.first.file), *(m.first for m in panic[:1])])
    return None


def _unsupported(case: Case) -> Hit | None:
    for mark in ipxe_errors(case):
        if (
            failed_with(mark, Errno.ENOTSUP)
            and not tls_fault(mark)
            and san_device(mark) is None
            and not case.reading.overcome(mark, Stage.IPXE_SCRIPT)
        ):
            file = file_of(case, mark)
            if not file and "start download" not in _said(mark):
                continue
            what = f"{file}: it was built without that protocol" if "://" in file else f"{file or 'the address'}"
            return Hit(
                f"This iPXE cannot download {what} ({mark.first.code}).", [mark.first], stage=stage_of(case, mark)
            )
    return None


def _no_memory(case: Case) -> Hit | None:
    for mark in ipxe_errors(case):
        if is_no_memory(mark) and not case.reading.overcome(mark, Stage.HTTP_INITRD):
            file = file_of(case, mark) or "what the boot script loads"
            sent = [m.last for m in case.reading.facts.find(K.HTTP_REQUEST) if path_of(m.first.file) == path_of(file)]
            size = f" ({sent[-1].bytes} bytes)" if sent and sent[-1].bytes else ""
            stub = [m.first for m in case.reading.facts.find(K.OUT_OF_MEMORY)][:1]
            cause = f"The machine has not enough memory for {file}{size}: iPXE gave up ({mark.first.code})."
            return Hit(cause, [*sent[-1:], *stub, mark.first], stage=stage_of(case, mark))
    return None


def _said(mark: Mark) -> str:
    return f"{mark.first.text} {mark.first.evidence.text}".lower()


def _bad_images(case: Case) -> list[tuple[Mark, str, bool]]:
    """Return unsolved format errors: the mark, the file, and whether it was meant as a kernel."""
    reading = case.reading
    found = []
    for mark in ipxe_errors(case):
        if not failed_with(mark, Errno.ENOEXEC) or reading.overcome(mark, Stage.HTTP_INITRD):
            continue
        if _unknown_command(case, mark):
            continue
        file = last_file(case, mark)
        fetched = {
            m.first.file for m in reading.facts.find(K.IPXE_FETCH, K.IPXE_FETCHED) if m.first_order < mark.last_order
        }
        # `kernel`, `imgselect` and `boot` print `Could not select` for a file that a script fetched.
        meant = (
            reading.role(file) in (Role.KERNEL, Role.INITRD)
            or not file
            or ("could not select" in _said(mark) and len(fetched) > 1)
        )
        found.append((mark, file, meant))
    return found


def _kernel_gave_up(case: Case) -> Hit | None:
    """Find a kernel that UEFI does not load, or that returned after its start."""
    for mark in ipxe_errors(case):
        status = image_status(mark)
        if not status or case.reading.overcome(mark, Stage.HTTP_INITRD) or is_image_refused(mark) or is_no_memory(mark):
            continue
        name = name_of(image_of(case, mark)) or "the kernel"
        code = f"({status}, {mark.first.code})"
        if was_started(mark):
            cause = f"iPXE started {name}, which ended at once {code}."
            return Hit(cause, [mark.first], remedies.KERNEL_ARGUMENTS, stage=Stage.HTTP_KERNEL)
        cause = f"UEFI cannot load {name} {code}: it may be made for another architecture, not for UEFI, or be damaged."
        return Hit(cause, [mark.first], stage=Stage.HTTP_KERNEL)
    return None


def _kernel_not_executable(case: Case) -> Hit | None:
    bad = [(mark, file) for mark, file, meant in _bad_images(case) if meant]
    if not bad:
        return _kernel_gave_up(case)
    file = bad[0][1]
    if case.reading.role(file) is Role.INITRD and not bad[0][0].first.file:
        kernels = [m.first.file for m in case.reading.facts.find(K.IPXE_FETCH, K.IPXE_FETCHED)]
        file = next((each for each in reversed(kernels) if case.reading.role(each) is Role.KERNEL), file)
    sent = [m.last for m in case.reading.facts.find(K.HTTP_REQUEST) if path_of(m.first.file) == path_of(file)]
    what = name_of(file) or "the file that it fetched"
    cause = f"iPXE cannot start {what} as a kernel: it does not know its format ({bad[0][0].first.code})."
    return Hit(cause, sent[:1] + [mark.first for mark, _ in bad[:2]], stage=Stage.HTTP_KERNEL)


def _unknown_command(case: Case, mark: Mark) -> Mark | None:
    """Return the command that iPXE did not know, if an error without a file is about one. Scripts end there with
    `Exec format error`, or `No such file` in older versions (ipxe: src/core/exec.c)."""
    facts = case.reading.facts
    if mark.first.file:
        return None
    for other in reversed(facts.find(K.IPXE_ERROR)):
        if "command not found" in _said(other) and other.last_order < mark.last_order:
            fetches = facts.find(K.IPXE_FETCH, K.IPXE_FETCHED)
            between = any(other.last_order < m.last_order < mark.last_order for m in fetches)
            return None if between else other
    return None


def _hung(case: Case) -> Hit | None:
    """Find a file that hung the machine: on BIOS, iPXE runs any file of unknown format as a boot program."""
    if not case.at_end and case.waited < PATIENCE:
        return None
    for mark in case.reading.facts.find(K.IPXE_FETCHED):
        script = case.reading.role(mark.first.file) is Role.SCRIPT and mark.last.text == "PXE-NBP"
        if script and not case.reading.overcome(mark, Stage.IPXE_SCRIPT):
            sent = [
                m.last
                for m in case.reading.facts.find(K.HTTP_REQUEST)
                if path_of(m.first.file) == path_of(mark.first.file)
            ]
            cause = (
                f"{name_of(mark.first.file)} is not an iPXE script: iPXE ran it as a boot program (PXE-NBP) and hangs; "
                "it must begin with #!ipxe."
            )
            return Hit(cause, [*sent[:1], mark.last], stage=Stage.IPXE_SCRIPT)
    return None


def _no_disk(errors: list[Mark]) -> Hit | None:
    """Find a failed boot from the machine's own disk: `sanboot` reports `Boot from SAN device 0x80 failed` for
    these, too (ipxe: src/usr/autoboot.c)."""
    for mark in reversed(errors):
        if (found := san_device(mark)) is not None:
            code = f" ({mark.first.code})" if mark.first.code else ""
            cause = f"The boot script boots from disk {found['drive']}, but iPXE finds nothing to start there{code}."
            remedy = (
                "If the machine was to be installed, the script must offer it the installer: use plasmatui boot. "
                "To boot from the machine's own disk, end the script with `exit` on UEFI and put the disk next in the "
                "boot order; for a disk of the network, check the address that `sanboot` names."
            )
            return Hit(cause, [mark.first], remedy=remedy)
    return None


def _script_error(case: Case) -> Hit | None:
    reading = case.reading
    stage = Stage.IPXE_SCRIPT
    bad = [(mark, file) for mark, file, meant in _bad_images(case) if not meant and not san_device(mark)]
    if bad:
        mark, file = bad[0]
        sent = [m.last for m in reading.facts.find(K.HTTP_REQUEST) if path_of(m.first.file) == path_of(file)]
        cause = (
            f"{name_of(file) or 'The boot script'} is not an iPXE script ({mark.first.code}): it must begin with "
            "#!ipxe."
        )
        return Hit(cause, [*sent[:1], mark.first])
    if (hung := _hung(case)) is not None:
        return hung
    errors = [m for m in ipxe_errors(case) if not reading.overcome(m, Stage.HTTP_INITRD)]
    errors = [m for m in errors if not failed_with(m, Errno.EADDRNOTAVAIL) and reading.spans.get(stage) is not None]
    errors = [m for m in errors if not (m.first.file and _went_on(case, m)) and not _optional(case, stage, m.first)]
    if errors:
        if (disk := _no_disk(errors)) is not None:
            return disk
        fetched = max((m.first_order for m in reading.facts.find(K.IPXE_FETCHED)), default=-1)
        last_words = [m for m in errors if m.last_order > fetched]  # the script went on after the earlier ones
        mark = next((m for m in last_words if m.first.code), errors[-1])
        if mark.first.code and not mark.first.file:  # `Could not boot: ...` repeats the error of a download
            mark = next((m for m in errors if m.first.file and m.first.code == mark.first.code), mark)
        unknown = _unknown_command(case, mark)
        told = [m for m in (unknown, mark) if m is not None]
        why = told[0].first.text or told[0].first.evidence.text
        code = f" ({mark.first.code})" if mark.first.code else ""
        where = f" at {name_of(mark.first.file)}" if mark.first.file and unknown is None else ""
        cause, remedy = f"The boot script failed{where}: {why}{code}.", remedies.IPXE_DOWNLOAD if where else ""
        if not where and unknown is None and mark.first.code:
            remedy = remedies.IPXE_COMMAND
        return Hit(cause, [m.first for m in (*told, *last_words[-1:])], remedy, stage=stage_of(case, mark))
    shells = [m for m in reading.facts.find(K.IPXE_SHELL) if not reading.overcome(m, Stage.HTTP_KERNEL)]
    if shells and reading.spans.get(stage) is not None and reading.position() <= ORDER[Stage.HTTP_INITRD]:
        return Hit("The boot script ended in iPXE's shell: it has no next step, or one failed.", [shells[-1].first])
    return None


FETCH_RULES = (
    Rule("ipxe-unsupported", Stage.IPXE_SCRIPT, _unsupported, (K.IPXE_ERROR,)),
    Rule("http-unreachable", Stage.IPXE_SCRIPT, http_unreachable),
    Rule("boot-script-missing", Stage.IPXE_SCRIPT, _script_missing),
    Rule("kernel-missing", Stage.HTTP_KERNEL, _kernel_missing),
    Rule("kernel-not-executable", Stage.HTTP_KERNEL, _kernel_not_executable, (K.IPXE_ERROR,)),
    Rule("initrd-missing", Stage.HTTP_INITRD, _initrd_missing),
    Rule("initrd-too-large", Stage.HTTP_INITRD, too_large, (K.UNIT_FAILED,)),
    Rule("initrd-truncated", Stage.HTTP_INITRD, truncated),
    Rule("http-unreachable", Stage.INITRD_START, system_lacks, (K.HTTP_REQUEST,)),
    Rule("out-of-memory", Stage.HTTP_INITRD, _no_memory, (K.IPXE_ERROR,)),
    Rule("boot-script-error", Stage.IPXE_SCRIPT, _script_error, (K.IPXE_ERROR, K.IPXE_SHELL, K.IPXE_FETCHED)),
)
