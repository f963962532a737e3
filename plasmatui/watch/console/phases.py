"""What the reader of a console remembers about each program of one boot, and what follows from it for a message."""

from __future__ import annotations

import re
from collections.abc import Container
from dataclasses import dataclass, field
from typing import Any, Final

from plasmatui.model.boot import SignalKind
from plasmatui.watch.boot_file_names import Role, role_of
from plasmatui.watch.console.rule import Rule
from plasmatui.watch.rules.ipxe_errors import TEXTS

K = SignalKind
Fields = dict[str, Any]

OVER_IPV6: Final = "(over IPv6)"
"""Added to the text of a firmware error if the attempt was over IPv6."""
STANDSTILL: Final = 60
"""A download counts as stalled when iPXE has redrawn the same percentage this often. It redraws once a second."""

# Codes and texts that rules in `knowledge/console` give their signals.
WORDS_ONLY: Final = "words"
"""Code of an iPXE error that was printed without its number. Its class is found by the text."""
NO_CARD: Final = "no-card"
"""Code of iPXE's last words if it never named a network card."""
UNLOADABLE: Final = "unloadable"
"""Text of a refusal that only counts if the loader was transferred completely."""
ELSEWHERE: Final = "not on this console"
"""Text of the start of a kernel that may write to another console only, even in good boots."""
HANDS_OVER: Final = "hands over"
"""Text of a rule without a signal, after whose line a kernel may run without a message."""
KEXEC: Final = "kexec"
"""Text of a `REBOOT` into another kernel, without the firmware."""
RUNS: Final = "runs"
"""Text of a `LOGIN` that is no prompt, but an installer that has started by itself."""

_BACK_IN_FIRMWARE: Final = frozenset({K.PXE_START, K.PXE_ERROR, K.NO_BOOT_DEVICE, K.IPXE_START, K.IPXE_ERROR})
_LAST_RESORT: Final = re.compile(r"\(initramfs|\[rootfs|\w[\w-]*:/")
"""Prompts that only initial RAM disks have."""


@dataclass(slots=True)
class Firmware:
    """The firmware's attempts to boot from the network."""

    loaded: bool = False
    ipv4_tried: bool = False
    ipv6: bool = False

    def accepts(self, rule: Rule, fields: Fields, *, runs: bool) -> bool:
        """Whether a match counts. Completes its fields. `runs`: no other program has started yet."""
        if rule.kind is K.PXE_ERROR and self.ipv6:
            fields["text"] = f"{fields['text']} {OVER_IPV6}".strip()
            return not self.ipv4_tried  # firmware tries IPv6 after IPv4; no answer there is normal
        if rule.kind is K.PXE_LOADED:
            return not self.loaded
        if rule.kind is K.BOOT_REFUSED and rule.text == UNLOADABLE:
            return self.loaded and runs
        return True

    def advance(self, kind: SignalKind, fields: Fields, memory: dict[str, str]) -> None:
        if kind is K.PXE_START:
            self.loaded = False
            self.ipv6 = fields["text"].endswith("6")
            self.ipv4_tried = self.ipv4_tried or not self.ipv6
            for name in ("file", "total", "server"):
                memory.pop(name, None)
        elif kind is K.PXE_LOADED:
            self.loaded = True


@dataclass(slots=True)
class Loader:
    """iPXE and other boot loaders."""

    announced: bool = False  # iPXE's start was reported, and its banner follows
    ran: bool = False  # it may have started a kernel, which prints nothing of its own with `quiet`
    drawn: bytes = b""
    redrawn: int = 0

    def accepts(self, rule: Rule, fields: Fields, memory: dict[str, str]) -> bool:
        """Whether a match counts. Completes its fields."""
        match rule.kind:
            case K.IPXE_START:
                return rule.hard or not self.announced
            case K.IPXE_NO_ADDRESS if fields["code"] == NO_CARD:
                return memory.get("mac") == ""
            case K.IPXE_FETCHED if "name" in fields:
                name, url = fields.pop("name"), memory.get("file", "")
                fields["file"] = url if url.split("?")[0].rsplit("/", 1)[-1] == name else name
            case K.IPXE_FETCHED if "file" not in fields:
                fields["file"] = memory.get("next", "")
                return not fields["file"].endswith((".dtb", ".dtbo"))  # the device tree, no stage of its own
            case K.IPXE_ERROR if fields["text"].startswith("Could not start download") and "named" in memory:
                fields["file"] = fields.get("file") or memory["named"]
            case K.IPXE_ERROR if fields["code"] == WORDS_ONLY:
                fields["code"] = f"{TEXTS[fields['text']]:02x}"
            case K.LOADER_ERROR if not fields.get("file"):
                fields["file"] = memory.get("next", "")
        return True

    def advance(self, rule: Rule, fields: Fields, memory: dict[str, str]) -> None:
        image = rule.kind is K.IPXE_FETCHED and role_of(fields["file"]) in (Role.KERNEL, Role.INITRD)
        self.ran = (
            image or rule.kind in (K.DISK_LOADER, K.PXE_LOADED) or (self.ran and rule.kind not in _BACK_IN_FIRMWARE)
        )
        self.announced = rule.kind is K.IPXE_START and rule.hard
        if rule.kind is K.IPXE_START:
            memory.pop("file", None)
            memory["mac"] = ""  # it has named no card yet
        elif rule.kind is K.DISK_LOADER:
            memory.pop("next", None)  # shim has loaded it

    def stands_still(self, raw: bytes) -> float | None:
        """Take a line that iPXE redraws, once a second even if it stays the same (src/core/monojob.c). Return its
        percentage at the moment when the download counts as stalled."""
        if raw != self.drawn:
            self.drawn, self.redrawn = raw, 0
            return None
        self.redrawn += 1
        percent = raw[-4:-1].strip()
        return float(percent) if self.redrawn == STANDSTILL and bytes.isdigit(percent) and int(percent) < 100 else None


@dataclass(slots=True)
class System:
    """A kernel and what it runs."""

    coming: bool = False  # the kernel has started, but the system has not
    early: bool = False  # its initial RAM disk runs
    started: bool = False  # it has left its initial RAM disk
    installer: bool = False
    gave_up: bool = False
    lacks: bool = False  # the initial RAM disk could not get something that it needs
    typed: bool = False  # somebody has typed a command, which may print old messages again
    step: bytes = b""

    def whole(self, raw: bytes) -> bytes:
        """Add the name of the failed step to a lone `failed.`: mkinitfs prints both on one line, but the kernel may
        write in between."""
        if raw.startswith(b" * "):
            self.step = raw[3:].split(b": ", 1)[0]
        elif self.step and raw.startswith(b"failed"):
            return self.step + b": " + raw
        return raw

    def accepts(self, rule: Rule, fields: Fields, evidence: str) -> bool:
        """Whether a match counts. Completes its fields. A shell is the end of a failed boot or a login, depending on
        what came before."""
        in_trouble = self.gave_up or self.lacks or self.early
        if rule.kind is K.EMERGENCY and fields["code"] == "shell":
            fields["code"] = ""
            return in_trouble or _LAST_RESORT.match(fields["text"]) is not None
        if rule.kind is not K.LOGIN:
            return True
        if fields["code"] == "shell":
            if in_trouble:
                return False
            fields["code"] = "installer"
        elif self.gave_up and evidence.endswith(("#", "$")):
            return False  # the shell of emergency mode
        self.installer = self.installer or fields["code"] == "installer"
        if self.installer and not fields["code"] and fields.get("host") in ("(none)", "installer", "localhost"):
            fields["code"] = "installer"
        return True

    def advance(self, kind: SignalKind, fields: Fields, essential: Container[str]) -> None:
        if kind is K.INITRD:
            self.early = fields["text"] != "init"
        elif kind in (K.SSH_UP, K.LOGIN) or (kind is K.STAGE2 and fields["text"] != "switch"):
            self.early = False
        self.gave_up = kind is K.EMERGENCY or (self.gave_up and kind is not K.LOGIN)
        self.started = self.started or kind in (K.STAGE2, K.LOGIN)
        if kind in (K.KERNEL, K.INITRD, K.STAGE2, K.LOGIN, K.PANIC, K.CONSOLE_WAITS):
            self.coming, self.lacks = kind in (K.KERNEL, K.INITRD), False
        elif kind in (K.TROUBLE, K.RECOVERED):
            self.lacks = self.coming and kind is K.TROUBLE and fields["code"] in essential


@dataclass(slots=True)
class Boot:
    """All that is forgotten when the machine starts again.

    Attributes:
        memory: fields of earlier lines that later signals take. seen: messages that were reported.
    """

    firmware: Firmware = field(default_factory=Firmware)
    loader: Loader = field(default_factory=Loader)
    system: System = field(default_factory=System)
    starting: bool = False  # firmware or a loader has printed something, so the old system has ended
    memory: dict[str, str] = field(default_factory=dict)
    seen: set[tuple[object, ...]] = field(default_factory=set)
