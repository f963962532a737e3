"""Findings about boot loaders that do not start a kernel: GRUB, shim, PXELINUX."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass

from plasmatui.model.boot import SignalKind
from plasmatui.model.words import Stage
from plasmatui.watch.boot_file_names import Role, is_optional, name_of, role_of
from plasmatui.watch.facts import Mark
from plasmatui.watch.rules import remedies
from plasmatui.watch.rules.diagnosis import Case, Hit, Rule
from plasmatui.watch.rules.image_not_started import image_of
from plasmatui.watch.rules.system import PATIENCE
from plasmatui.watch.stages import ORDER, UNHEARD

K = SignalKind
_QUOTED = re.compile(r"`([^'\s]+)'")


@dataclass(frozen=True, slots=True)
class _Cause:
    """The finding for a kind of error. `{file}`: the file that the loader wanted, `{line}`: its message."""

    finding: str
    cause: str
    remedy: str = ""


_CAUSES = {
    "secure-boot": _Cause(
        "secure-boot-refused",
        "Secure Boot does not trust {file}, which the loader fetched: {line}",
        remedies.SIGNED_NEXT,
    ),
    "memory": _Cause(
        "out-of-memory", "The boot loader cannot get enough memory for {file}: {line}", remedies.LOADER_MEMORY
    ),
    "address": _Cause("no-dhcp-answer", "The boot loader gets no address: {line}", remedies.PORT_BLOCKED),
    "link": _Cause("no-dhcp-answer", "The boot loader sees no link on the network interface: {line}", remedies.LINK),
    "unheard": _Cause(
        "no-dhcp-answer", "The boot loader requests an address and gets no answer: {line}", remedies.UNHEARD
    ),
    "unnamed": _Cause("no-boot-filename", "The DHCP server's answer does not say what to load: {line}"),
    "name": _Cause("http-unreachable", "The boot loader cannot resolve the server's name: {line}", remedies.NAME),
    "silent": _Cause("http-unreachable", "The boot loader cannot fetch {file}: {line}", remedies.LOADER_FETCH),
    "content": _Cause("kernel-not-executable", "The boot loader cannot start {file}: {line}"),
    "command": _Cause(
        "boot-script-error",
        "The boot loader's menu has a command that this GRUB does not know: {line}",
        remedies.GRUB_COMMAND,
    ),
    "windows": _Cause("boot-script-error", "wimboot lacks a file of Windows: {line}", remedies.WIMBOOT),
    "bootmgr": _Cause(
        "boot-script-error", "Windows' boot manager does not find what it should start: {line}", remedies.WIMBOOT
    ),
    "config": _Cause(
        "boot-script-missing", "The boot loader started but found no configuration: {line}", remedies.MENU_FILE
    ),
}
_GONE = {
    Role.KERNEL: _Cause("kernel-missing", "The server does not have the kernel {file}: {line}"),
    Role.INITRD: _Cause("initrd-missing", "The server does not have the initial RAM disk {file}: {line}"),
    Role.SCRIPT: _Cause("boot-script-missing", "The server does not have {file}: {line}", remedies.MENU_FILE),
    Role.LOADER: _Cause(
        "tftp-file-missing",
        "The loader started and requests {file} from its own directory, but the server does not have it: {line}",
        remedies.BESIDE,
    ),
    Role.UNKNOWN: _Cause(
        "tftp-file-missing", "The server does not have {file}, which the loader requests: {line}", remedies.BESIDE
    ),
}


_UNSERVED = {
    "gone": _Cause("loader-cannot-load", "The boot loader does not find {file}: {line}"),
    "content": _Cause("loader-cannot-load", _CAUSES["content"].cause),
    "config": _Cause("loader-cannot-load", _CAUSES["config"].cause),
}
"""Used instead if nothing shows a server: the loader may run from a disk."""


def _errors(case: Case) -> list[Mark]:
    """Return errors of loaders that no kernel followed. Errors that are consequences of others come last."""
    if case.reading.position() >= ORDER[Stage.KERNEL_START]:
        return []
    last = max((m.last_order for m in case.reading.facts.find(K.IPXE_START)), default=-1)
    marks = [
        m for m in case.reading.facts.find(K.LOADER_ERROR) if m.last_order > last and not is_optional(m.first.file)
    ]
    if case.at_end or case.waited > PATIENCE:
        marks += [m for m in case.reading.facts.find(K.CONSOLE_WAITS) if _is_prompt(m) and m.last_order > last]
    scripts = [m.last_order for m in case.reading.facts.find(K.IPXE_FETCHED) if role_of(m.first.file) is Role.SCRIPT]
    found = max(scripts, default=-1)  # loaders try several names for their configuration
    marks = [m for m in marks if m.last_order > found or role_of(m.first.file) is not Role.SCRIPT]
    return sorted(marks, key=lambda m: m.first.code == "")


def _is_prompt(mark: Mark) -> bool:
    """Whether GRUB asks for commands: it does so if it finds no menu."""
    return mark.kind is K.CONSOLE_WAITS and mark.first.text.startswith("grub")


def _cause(mark: Mark, file: str, *, served: bool) -> _Cause | None:
    code = "config" if _is_prompt(mark) else mark.first.code
    if not served and code in _UNSERVED:
        return _UNSERVED[code]
    return _GONE[role_of(file)] if code == "gone" else _CAUSES.get(code)


def _file(case: Case, mark: Mark) -> str:
    """Return the file that the loader wanted: from its message, else from the last request in a server's log."""
    quoted = _QUOTED.search(mark.first.evidence.text)
    if mark.first.code == "content" and not quoted:
        return image_of(case, mark)
    if mark.first.file or quoted:
        return (mark.first.file or (quoted[1] if quoted else "")).replace("\\", "/")
    asked = case.reading.facts.find(K.TFTP_ERROR, K.TFTP_REQUEST, K.HTTP_REQUEST)
    return max(asked, key=lambda m: m.last_order).first.file if asked else ""


def _of(finding: str) -> Callable[[Case], Hit | None]:
    def ask(case: Case) -> Hit | None:
        marks = _errors(case)
        if not marks:
            return None
        mark = marks[0]
        file = _file(case, mark)
        kernel = not file and any("load the kernel first" in m.first.evidence.text for m in marks)
        cause = _cause(mark, file or ("vmlinuz" if kernel else ""), served=case.reading.served)
        if cause is None or cause.finding != finding:
            return None
        unnamed = "the next file" if mark.first.code == "secure-boot" else "the kernel"
        text = cause.cause.replace("{file}", name_of(file) or unnamed)
        text = text.replace("{line}", mark.first.evidence.text.strip().rstrip(".!") + ".")
        stage = Stage.DHCP_LOADER if mark.first.code in UNHEARD else Stage.TFTP_LOADER
        if not case.reading.served:
            stage = case.reading.reached or Stage.FIRMWARE
        logged = [m.first for m in case.reading.facts.find(K.TFTP_ERROR) if file and m.first.file == file][:1]
        return Hit(text, [*logged, *(m.first for m in marks[:2])], cause.remedy, stage=stage)

    return ask


LOADER_RULES = tuple(
    Rule(finding, Stage.TFTP_LOADER, _of(finding), (K.LOADER_ERROR, K.CONSOLE_WAITS))
    for finding in dict.fromkeys(each.finding for each in (*_CAUSES.values(), *_GONE.values(), *_UNSERVED.values()))
)
"""One rule for each finding that an error can lead to. At most one of them holds for a boot."""
