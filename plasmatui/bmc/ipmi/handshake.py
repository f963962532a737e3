"""The messages that open a session, and their checks: Open Session and RAKP 1 to 4 (IPMI 2.0, section 13.17 to 13.24).

`Logon` returns the next packet. `Session` sends it, waits for the answer and applies the time limits.
"""

from __future__ import annotations

import hmac
import itertools
import os
import random
import struct
from collections.abc import Sequence
from typing import Final

from plasmatui.bmc.ipmi import packets
from plasmatui.bmc.ipmi.packets import SUITES, Seal, Suite
from plasmatui.bmc.ipmi.rmcp import (
    ADMINISTRATOR,
    APP,
    CIPHER_REFUSED,
    INVALID_FIELD,
    LEVELS,
    NO_RESOURCES,
    USER,
    LogonError,
    refusal,
    status_text,
)

_INVALID_SESSION: Final = 0x02
_ROLE_REFUSED: Final = (0x09, 0x0D)
"""Status codes of RAKP 2 for a user without the requested privilege level."""
_SILENT_OPENINGS: Final = 2
"""Unanswered requests after which another cipher suite is proposed: some BMCs do not answer if they do not support
one."""
_BY_NAME_ONLY: Final = 0x10
_AES_CBC: Final = 1
_AUTHENTICATION_CAPABILITIES: Final = 0x38
_ANSWER_NAMES: Final = {packets.OPENED: "Open Session Response", packets.RAKP2: "RAKP 2", packets.RAKP4: "RAKP 4"}
_MAX_STAGES: Final = 40
"""A login that tries every cipher suite and privilege level has fewer messages."""


class Logon:
    """One login.

    Attributes:
        suite: number of the cipher suite that is proposed or agreed on.
        privilege: level that the session may have: the requested one, or the next lower one that the user has.
        bmc_id: the BMC's number for the session.
        seal: protects the session's packets; None until the session is open.
        open_with_level: Open Session names the privilege level instead of asking for the highest. Most BMCs take
            both, and some only one (`model.quirks.OPEN_SESSION_LEVEL`). It is switched on when the BMC needs it.
        stages: its messages in words, for the trace. Their bytes stay out: the password can be guessed from them.
    """

    def __init__(
        self,
        user: bytes,
        password: bytes,
        suites: Sequence[int] = (17, 3),
        privilege: int = ADMINISTRATOR,
        kg: bytes | None = None,
        *,
        open_with_level: bool = False,
    ) -> None:
        self.open_with_level = open_with_level
        self._user, self._password = user, password
        self._kg = password if kg is None else kg
        self._suites = tuple(suites)
        self._proposals = itertools.cycle(self._suites)
        self.suite = next(self._proposals)
        self.privilege = privilege
        self.bmc_id = 0
        self.seal: Seal | None = None
        self._openings = 0
        self._no_room = 0
        self._expected = packets.OPENED
        self._tag = 0
        self._client_id = 0
        self._random = b""
        self._key = b""
        self._guid = b""
        self.stages: list[str] = []

    def _note(self, stage: str) -> None:
        if len(self.stages) < _MAX_STAGES:
            self.stages.append(stage)

    @property
    def suites(self) -> str:
        return " and ".join(str(number) for number in self._suites)

    @property
    def opening(self) -> bool:
        """Whether the BMC has not accepted a cipher suite yet."""
        return self._expected == packets.OPENED

    def open(self) -> bytes:
        """Start, or start again: BMCs do not accept RAKP 1 or 3 twice."""
        self._openings = 0
        self._client_id = random.getrandbits(31) + 1  # tells sessions apart, protects nothing
        self._tag = (self._tag + 1) & 0xFF
        return self._open()

    def _open(self) -> bytes:
        self._expected = packets.OPENED
        proposed = self._algorithms
        records = b"".join(bytes((kind, 0, 0, 8, number, 0, 0, 0)) for kind, number in enumerate(proposed))
        head = bytes((self._tag, self.privilege if self.open_with_level else 0, 0, 0))
        level = LEVELS[self.privilege] if self.open_with_level else "highest available"
        self._note(f"> Open Session Request: cipher suite {self.suite}, privilege {level}")
        return packets.plain(packets.OPEN, head + struct.pack("<I", self._client_id) + records)

    def again(self, heard: bool) -> bytes:
        """Return what to send when no answer came. `heard`: this BMC has answered before."""
        if not self.opening:
            return self.open()
        self._openings += 1
        if not heard and self._openings % 2:
            # It may speak IPMI 1.5 only. Do not ask in every login: it would take an eighth longer.
            question = packets.request(APP, _AUTHENTICATION_CAPABILITIES, 0, bytes((0x8E, self.privilege)))
            self._note("> Get Channel Authentication Capabilities")
            return packets.plain_15(question)
        if heard and self._openings % _SILENT_OPENINGS == 0:
            return self._propose_next()
        return self._open()  # the same request, so that a late answer to an earlier one counts

    def _propose_next(self) -> bytes:
        openings = self._openings
        self.suite = next(self._proposals)
        packet = self.open()
        self._openings = openings
        return packet

    def answer(self, kind: int, payload: bytes) -> bytes | None:
        """Process an answer and return the next packet, or None: the session is open, or the answer does not count.

        Raises:
            LogonError: the BMC refuses.
        """
        if kind == packets.IPMI_15 and self.opening:
            return self._version(payload)
        if kind in _ANSWER_NAMES and len(payload) >= 2:
            self._note(f"< {_ANSWER_NAMES[kind]}: {status_text(payload[1])}")
        if kind != self._expected or len(payload) < 2:
            return None
        # OpenBMC's refusals in RAKP carry tag 0 (phosphor-net-ipmid, command/rakp12.cpp).
        if payload[0] != self._tag and (payload[0] or not payload[1] or self.opening):
            return None
        if payload[1] == _INVALID_SESSION:
            return None  # a repeated request made the BMC drop this session; `again` starts a new one
        if kind == packets.OPENED:
            return self._opened(payload)
        if kind == packets.RAKP2:
            return self._rakp2(payload)
        self._rakp4(payload)
        return None

    def _version(self, payload: bytes) -> bytes | None:
        answer = packets.read_answer(payload)
        if answer is None or not answer.fits(APP, _AUTHENTICATION_CAPABILITIES, 0):
            return None
        self._note(f"< Channel Authentication Capabilities: code 0x{answer.code:02x}, data {answer.data.hex(' ')}")
        # Table 22-15. Older BMCs refuse the bit that asks for IPMI 2.0.
        has_it = len(answer.data) > 3 and answer.data[1] & 0x80 and answer.data[3] & 0x02
        if answer.code == INVALID_FIELD or (answer.code == 0 and not has_it):
            raise LogonError(
                "unsupported",
                "speaks IPMI 1.5 only, and plasmatui needs 2.0. Use `power:` commands with `ipmitool -I lan` instead",
            )
        return self._open()

    @property
    def _suite(self) -> Suite:
        return SUITES[self.suite]

    @property
    def _algorithms(self) -> tuple[int, int, int]:
        return self._suite.authentication, self._suite.integrity, _AES_CBC

    def _opened(self, payload: bytes) -> bytes | None:
        status = payload[1]
        accepted = (payload[16], payload[24], payload[32]) if len(payload) >= 36 else self._algorithms
        if status in NO_RESOURCES:
            if self.bmc_id:
                return None  # an unfinished try of this login holds a slot for some seconds
            self._no_room = status  # or it refuses this cipher suite with that status: the next one will tell
        if status or accepted != self._algorithms:
            return self._not_opened(status)
        if len(payload) < 12 or payload[4:8] != struct.pack("<I", self._client_id):
            return None
        self.bmc_id = int.from_bytes(payload[8:12], "little")
        self._random = os.urandom(16)
        self._note(f"> RAKP 1: user {self._user.decode(errors='replace')}, privilege {LEVELS[self.privilege]}")
        return self._next(packets.RAKP1, self._random + self._who[:1] + bytes(2) + self._who[1:])

    def _not_opened(self, status: int) -> bytes:
        """Propose something else. BMCs refuse a disabled cipher suite with all kinds of status codes, and no user has
        been named yet, so this cannot lock an account."""
        if self.suite == self._suites[-1]:
            if self._no_room:
                raise refusal(self._no_room)
            if self.open_with_level:
                odd = f" (status 0x{status:02x})" if status and status not in CIPHER_REFUSED else ""
                raise LogonError("unsupported", f"refuses cipher suite {self.suites}{odd}", unclear=True)
            self.open_with_level = True
        return self._propose_next()

    @property
    def _who(self) -> bytes:
        return bytes((_BY_NAME_ONLY | self.privilege, len(self._user))) + self._user

    def _next(self, kind: int, rest: bytes) -> bytes:
        self._tag = (self._tag + 1) & 0xFF
        self._expected = kind + 1
        return packets.plain(kind, bytes((self._tag, 0, 0, 0)) + struct.pack("<I", self.bmc_id) + rest)

    def _rakp2(self, payload: bytes) -> bytes | None:
        if payload[1] in _ROLE_REFUSED and self.privilege > USER:
            self.privilege -= 1
            return self.open()
        if payload[1]:
            raise refusal(payload[1])
        client_id, mac = struct.pack("<I", self._client_id), self._suite.mac
        theirs, self._guid, code = payload[8:24], payload[24:40], payload[40:]
        if len(payload) < 40 or payload[4:8] != client_id:
            return None
        signed = client_id + struct.pack("<I", self.bmc_id) + self._random + theirs + self._guid

        def proves(role: int) -> bool:
            expected = mac(self._password, signed + bytes([role]) + self._who[1:])
            return hmac.compare_digest(expected, code[: len(expected)])

        if not proves(self._who[0]):
            self._note("(the BMC has signed RAKP 2 with another password, or for another privilege)")
            if not self.open_with_level and any(map(proves, (_BY_NAME_ONLY, 0))):
                self.open_with_level = True  # the password is right: it signed with the level of Open Session
                return self.open()
            raise LogonError("bmc-auth", "refuses the password")
        self._key = mac(self._kg, self._random + theirs + self._who)
        self._note("> RAKP 3")
        return self._next(packets.RAKP3, mac(self._password, theirs + client_id + self._who))

    def _rakp4(self, payload: bytes) -> None:
        if payload[1]:
            raise refusal(payload[1])
        if payload[4:8] != struct.pack("<I", self._client_id):
            return
        expected = self._suite.mac(self._key, self._random + struct.pack("<I", self.bmc_id) + self._guid)
        length = self._suite.code_length
        if not hmac.compare_digest(expected[:length], payload[8 : 8 + length]):
            raise LogonError(
                "bmc-auth", "expects a different BMC key (Kg). Correct `kg` in the inventory, or remove it"
            )
        self.seal = Seal(self._suite, self._key, self._client_id, self.bmc_id)
