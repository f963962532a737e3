"""What is asked of a BMC over IPMI, and what its answers mean, whichever driver holds the session."""

from __future__ import annotations

import asyncio
import contextlib
import importlib
import math
import time
import uuid
from abc import ABC, abstractmethod
from collections.abc import Mapping
from typing import TYPE_CHECKING, Final

from plasmatui.bmc.controller import BmcError, BmcTarget, OnFlags
from plasmatui.bmc.credentials import password_of, secret_of
from plasmatui.bmc.ipmi.bootdev import BootOptions
from plasmatui.bmc.ipmi.power_report import EventLog, flags_of, policy_of, report_of
from plasmatui.bmc.ipmi.rmcp import (
    APP,
    CHASSIS,
    INVALID_COMMAND,
    INVALID_FIELD,
    LEVELS,
    NO_PRIVILEGE,
    Reply,
    code_text,
)
from plasmatui.bmc.ipmi.session import SESSION_INFO
from plasmatui.bmc.power_cycle import off_and_on
from plasmatui.model.bios import Bios
from plasmatui.model.bmc import BootDevice, Device, FruField, SelEntry, SensorReading
from plasmatui.model.facts import Identity
from plasmatui.model.power_report import PowerReport, RestorePolicy
from plasmatui.model.quirks import TEMPORARY_CODES, TIMED_OUT_CODE
from plasmatui.model.words import Power, PowerAction
from plasmatui.trace import surprises

if TYPE_CHECKING:
    from plasmatui.bmc.ipmi.decoders import Helpers

PORT: Final = 623
ORDER_REPEAT: Final = 1.5
"""Seconds during which a power command is sent again if a packet was lost. The BMC may carry out each copy. During the
short "off" of a cycle, or at the start of a reset, that changes nothing, but later it would restart a booting
machine."""
LONGEST_USER, LONGEST_PASSWORD = 16, 20  # IPMI 2.0, sections 13.28 and 22.30

_STATUS, _CONTROL, _IDENTIFY = 0x01, 0x02, 0x04
_SET_PASSWORD, _NEW_PASSWORD, _SHORT_PASSWORD = 0x47, 0x02, 16
_NO_BIOS: Final = "has no BIOS settings over IPMI. They need driver redfish or auto"
_STORAGE: Final = 0x0A
_COLD_RESET: Final = 0x02
_SYSTEM_GUID: Final = 0x37
# IPMI 2.0, table 28-4
_CONTROLS: Final = {
    PowerAction.OFF: (0, "power down"),
    PowerAction.ON: (1, "power up"),
    PowerAction.CYCLE: (2, "power cycle"),
    PowerAction.RESET: (3, "hard reset"),
    PowerAction.SOFT: (5, "soft shutdown"),
}
_NOT_NOW: Final = 0xD5
_NOT_OFFERED: Final = (INVALID_FIELD, 0xC9)
"""Completion codes for an unknown chassis control: only off, on and reset are mandatory (IPMI 2.0, table 28-4)."""


class IpmiRequests(ABC):
    """The part of a `Controller` that needs only `command`."""

    def __init__(self, target: BmcTarget) -> None:
        self.target = target
        self._where = f"{target.address}:{target.port or PORT}"
        self._level = next(level for level, name in LEVELS.items() if name == target.privilege)
        self._boot = BootOptions(self)
        self._helpers: Helpers | None = None
        self._event_log = EventLog(self._ask_log)
        self._last_status = b""
        self.on_running_flags: OnFlags | None = None

    @abstractmethod
    async def command(
        self,
        netfn: int,
        command: int,
        data: bytes = b"",
        *,
        limit: float | None = None,
        lun: int = 0,
        bridge: dict[str, int] | None = None,
        repeat: float = math.inf,
    ) -> Reply:
        """Send one command and return its answer, whatever the completion code. Without an answer, the command is
        sent again for at most `repeat` seconds."""

    @property
    def _privilege(self) -> int:
        """The session's level, as far as it is known."""
        return self._level

    def checked(self, reply: Reply, netfn: int, command: int, what: str) -> bytes:
        """Return the data of a successful answer.

        Raises:
            BmcError: "unsupported" or "rejected", with the completion code in words.
        """
        if reply.code == 0:
            return reply.data
        text = code_text(netfn, command, reply.code)
        if reply.code in INVALID_COMMAND:
            raise self.error("unsupported", f"does not know {what}: {text}")
        if reply.code == TIMED_OUT_CODE:
            raise self.error("timeout", f"did not finish {what}: {text}")
        if reply.code in TEMPORARY_CODES:
            raise BmcError("rejected", self.error("", f"is not ready for {what}: {text}").message, temporary=True)
        if reply.code == NO_PRIVILEGE:
            level = LEVELS[self._privilege]
            raise self.error(
                "rejected", f"refuses {what}: user {self.target.username} has {level} level, which does not suffice"
            )
        if reply.code == _NOT_NOW:
            raise self.error("rejected", f"refuses {what}: not possible in the machine's present state")
        raise self.error("rejected", f"refuses {what}: {text}")

    def error(self, id: str, what: str) -> BmcError:  # noqa: A002 - as in BmcError
        return BmcError(id, f"{self.target.node}: BMC {self._where} {what}")

    async def _credentials(self) -> tuple[bytes, bytes, bytes | None]:
        """Return user, password and BMC key."""
        where = f"{self.target.node}: BMC {self._where}"
        text = await password_of(self.target, where)
        user, password = self.target.username.encode(), text.encode()
        if len(user) > LONGEST_USER:
            raise self.error("bmc-login", f"was not asked: the user name is longer than IPMI's {LONGEST_USER} bytes")
        if len(password) > LONGEST_PASSWORD:
            raise self.error("bmc-login", f"was not asked: the password is longer than IPMI's {LONGEST_PASSWORD} bytes")
        if not self.target.kg.given:
            return user, password, None
        kg = _bmc_key(await secret_of(self.target.kg, f"{where} was not asked: kg"))
        if len(kg) > LONGEST_PASSWORD:
            raise self.error("bmc-login", f"was not asked: kg is longer than IPMI's {LONGEST_PASSWORD} bytes")
        return user, password, kg

    async def power(self) -> Power:
        status = await self._status()
        is_new, self._last_status = status != self._last_status, status
        if not status[0] & 1:
            return Power.OFF
        if is_new and self.on_running_flags is not None:
            self.on_running_flags(self.target.node, flags_of(status))
        return Power.ON

    async def _status(self) -> bytes:
        reply = await self.command(CHASSIS, _STATUS)
        data = self.checked(reply, CHASSIS, _STATUS, "chassis status")
        if not data:
            raise self.error("rejected", f"gives an empty chassis status{surprises.not_understood(data, 'empty')}")
        return data

    async def order_power(self, action: PowerAction) -> str:
        number, name = _CONTROLS[action]
        reply = await self.command(CHASSIS, _CONTROL, bytes([number]), repeat=ORDER_REPEAT)
        if reply.code == _NOT_NOW and reply.again:
            return ""  # the answer was lost, and the first command has already taken effect
        goal = {PowerAction.ON: Power.ON, PowerAction.OFF: Power.OFF}.get(action)
        if reply.code == _NOT_NOW and goal is not None and await self.power() is goal:
            return ""  # some BMCs refuse the state that the machine has (ironic, bug 1718794)
        if reply.code in TEMPORARY_CODES and reply.again:  # perhaps busy with the first one
            raise self.error(
                "timeout", f"is busy. Its answer to the {name} was lost, so it may have accepted that command"
            )
        if reply.code in _NOT_OFFERED and action in (PowerAction.CYCLE, PowerAction.RESET):
            return await off_and_on(self, action, f"{self.target.node}: BMC {self._where}")
        if reply.code in _NOT_OFFERED and action is PowerAction.SOFT:
            raise self.error(
                "unsupported",
                f"offers no {name}. To force the machine off, run `plasmatui power off {self.target.node}`",
            )
        self.checked(reply, CHASSIS, _CONTROL, name)
        return "a packet was lost, so the reset was sent again" if reply.again and action is PowerAction.RESET else ""

    async def boot_device(self) -> BootDevice | None:
        return await self._boot.read()

    async def set_boot_device(self, boot: BootDevice) -> None:
        await self._boot.write(boot)

    async def identify(self, seconds: int) -> None:
        # IPMI 2.0, table 28-5: interval in seconds; the second byte forces it on until switched off.
        data = b"\x00\x01" if seconds < 0 else bytes([min(seconds, 255)])
        self.checked(await self.command(CHASSIS, _IDENTIFY, data), CHASSIS, _IDENTIFY, "identify")

    async def bios(self, *, versions: bool = False) -> Bios:
        raise self.error("unsupported", _NO_BIOS)

    async def set_bios(self, settings: Mapping[str, str]) -> None:
        raise self.error("unsupported", _NO_BIOS)

    async def set_password(self, password: str) -> None:
        data = password.encode()
        if len(data) > LONGEST_PASSWORD:
            raise self.error("rejected", f"was not asked: the password is longer than IPMI's {LONGEST_PASSWORD} bytes")
        own = self.checked(await self.command(APP, SESSION_INFO, b"\0"), APP, SESSION_INFO, "session information")
        if len(own) < 4:
            raise self.error("unsupported", "does not say which user is logged in")
        long = len(data) > _SHORT_PASSWORD  # IPMI 2.0, section 22.30
        head = bytes((own[3] & 0x3F | (0x80 if long else 0), _NEW_PASSWORD))
        reply = await self.command(
            APP, _SET_PASSWORD, head + data.ljust(LONGEST_PASSWORD if long else _SHORT_PASSWORD, b"\0")
        )
        self.checked(reply, APP, _SET_PASSWORD, "the new password")

    async def restart(self) -> None:
        try:
            self.checked(await self.command(APP, _COLD_RESET), APP, _COLD_RESET, "a restart")
        except BmcError as error:
            if not error.lost:  # many BMCs restart without an answer
                raise

    async def _decoders(self) -> Helpers:
        """Return what reads sensors, event log and hardware. It is loaded on first use: pyghmi's modules take a tenth
        of a second and 6 MB, and an engine that monitors power and consoles needs none of them."""
        if self._helpers is None:
            module = await asyncio.to_thread(importlib.import_module, "plasmatui.bmc.ipmi.decoders")
            self._helpers = self._helpers or module.Helpers(self)
        return self._helpers

    async def sensors(self) -> tuple[SensorReading, ...]:
        return await (await self._decoders()).sensors()

    async def sel(self) -> tuple[SelEntry, ...]:
        return await (await self._decoders()).sel()

    async def power_report(self, *, gives_way: bool = False) -> PowerReport:
        records = await self._event_log.records()
        return report_of(await self._status(), records, await self._event_log.clock())

    async def _ask_log(self, command: int, data: bytes) -> bytes:
        return self.checked(await self.command(_STORAGE, command, data), _STORAGE, command, "event log")

    async def restore_policy(self) -> RestorePolicy | None:
        return policy_of(await self._status())

    async def identity(self, *, full: bool = False) -> Identity:
        """Read the system GUID (IPMI 2.0, section 22.14). The one in the login is not used: virtual BMCs invent it at
        each start."""
        reply = await self.command(APP, _SYSTEM_GUID)
        guid = str(uuid.UUID(bytes_le=bytes(reply.data))) if reply.code == 0 and len(reply.data) == 16 else ""
        model = serial = ""
        if full:
            with contextlib.suppress(BmcError):  # many machines have no FRU data
                model, serial = await (await self._decoders()).nameplate()
        return Identity("bmc", time.time(), guid, serial, model=model, protocol="ipmi")

    async def inventory(self) -> tuple[FruField, ...]:
        return await (await self._decoders()).inventory()

    def describe(self, action: PowerAction | BootDevice | str) -> str:
        if isinstance(action, PowerAction):
            number, name = _CONTROLS[action]
            return f"IPMI chassis control {number} ({name}) to {self._where}"
        if isinstance(action, BootDevice):
            flags = self._boot.encode(action).hex(" ")
            return f"IPMI boot flags {flags} ({_in_words(action)}) to {self._where}"
        return f"IPMI {action} to {self._where}"


def _bmc_key(text: str) -> bytes:
    """Return Kg from text, or from `0x` and hexadecimal digits, as in ipmitool's options -k and -y."""
    try:
        return bytes.fromhex(text[2:]) if text.startswith("0x") else text.encode()
    except ValueError:
        return text.encode()


def _in_words(boot: BootDevice) -> str:
    if boot.device is Device.NONE:
        return "no override"
    mode = {None: ", mode as it is", True: ", UEFI", False: ", BIOS"}[boot.uefi]
    return f"{boot.device}, {'persistent' if boot.persistent else 'next boot only'}{mode}"
