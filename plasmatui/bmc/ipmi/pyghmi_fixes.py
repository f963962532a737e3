"""Replaces faulty parts of pyghmi's decoders of sensor, event and FRU records.

The patches use pyghmi's private API, so `install` first checks its signatures. Any version that passes is accepted.
"""

from __future__ import annotations

import copy
import functools
import inspect
from importlib import metadata
from typing import Any, Final

from pyghmi.ipmi import command as pyghmi_command
from pyghmi.ipmi import sdr as pyghmi_sdr

PYGHMI_VERSION: Final = "1.6.19"

_EXPECTED_SIGNATURES: Final = {
    (pyghmi_sdr, "SDREntry", "tlv_decode"): ("self", "tlv", "data"),
    (pyghmi_sdr, "SDREntry", "decode_sensor_reading"): ("self", "ipmicmd", "reading"),
    (pyghmi_sdr, "SDR", "make_sdr_entry"): ("self", "sdrbytes"),
    (pyghmi_command, "Command", "init_sdr"): ("self",),
    (pyghmi_command, "Command", "oem_init"): ("self",),
    (pyghmi_command, "Command", "_get_zero_fru"): ("self",),
}
"""The expected parameters of each pyghmi method that is called or replaced, by module, class and method name."""

_LAST_LINEARIZATION_FORMULA: Final = 0x0B  # of the linearizations in IPMI 2.0, table 43-1
_BCD_PLUS, _PACKED_ASCII = 1, 2
_BCD_PLUS_TRANSLATION: Final = str.maketrans("ABCDEF", " -.:,_")


class UnsupportedPyghmiError(RuntimeError):
    """The installed pyghmi version lacks an internal that plasmatui uses, or has changed it."""


def install() -> None:
    """Check pyghmi's internals and monkey-patch the faulty ones. Calling it again does nothing.

    Raises:
        UnsupportedPyghmiError: with the version found, and each missing or changed part.
    """
    if isinstance(getattr(pyghmi_sdr, "shared_sdrs", None), _DisabledCache):
        return
    problems = []
    for (module, owner, part), wanted in _EXPECTED_SIGNATURES.items():
        method = getattr(getattr(module, owner, None), part, None)
        if method is None:
            problems.append(f"{owner}.{part} is missing")
        elif (has := tuple(inspect.signature(method).parameters)) != wanted:
            problems.append(f"{owner}.{part} takes ({', '.join(has)}) instead of ({', '.join(wanted)})")
    if not isinstance(getattr(pyghmi_sdr, "shared_sdrs", None), dict):
        problems.append("sdr.shared_sdrs is missing")
    if problems:
        raise UnsupportedPyghmiError(
            f"plasmatui uses the internals of pyghmi {PYGHMI_VERSION}, but in {metadata.version('pyghmi')} "
            f"{'; '.join(problems)}. Install exactly pyghmi=={PYGHMI_VERSION}."
        )
    pyghmi_sdr.shared_sdrs = _DisabledCache()
    pyghmi_sdr.SDREntry.tlv_decode = _tlv_decode
    pyghmi_sdr.SDR.make_sdr_entry = _make_sdr_entry


def decode_sdr_name(kind: int, data: bytes | bytearray) -> str:
    """Return a name in a sensor data record as text; `kind` is its type/length byte (IPMI 2.0, section 43.15).

    Bytes that are invalid in its encoding become U+FFFD.

    Replaces pyghmi's `SDREntry.tlv_decode`, which never returns on 6-bit ASCII, and drops a whole repository because of
    one name that is not UTF-8.
    """
    encoding = kind >> 6
    if encoding == _BCD_PLUS:
        return data.hex().upper().translate(_BCD_PLUS_TRANSLATION)
    if encoding == _PACKED_ASCII:
        bits = int.from_bytes(data, "little")
        return "".join(chr(0x20 + (bits >> place & 0x3F)) for place in range(0, 8 * len(data) - 5, 6))
    return data.decode("utf-8", "replace")


def _tlv_decode(self: object, tlv: int, data: bytearray) -> str:
    return decode_sdr_name(tlv, data)


def _make_sdr_entry(self: Any, sdrbytes: bytearray) -> object:
    """Return a parsed SDR entry from a cache that all BMCs share, because a rack has hundreds of identical ones.

    A sensor without a fixed formula gets a copy, because pyghmi writes each reading's factors into its entry.
    """
    entry = _cached_sdr_entry(bytes(sdrbytes), self.ipmicmd.get_event_constants(), self.mfg_id, self.prod_id)
    return copy.copy(entry) if (entry.linearization or 0) > _LAST_LINEARIZATION_FORMULA else entry


@functools.lru_cache(maxsize=4096)
def _cached_sdr_entry(record: bytes, constants: object, maker: int, product: int) -> Any:
    return pyghmi_sdr.SDREntry(bytearray(record), constants, False, maker, product)


class _DisabledCache(dict[object, object]):
    """A dict that stores nothing.

    It replaces pyghmi's SDR cache, which BMCs with the same product and firmware would share. One BMC must not be able
    to describe another's sensors, or to fill the memory with invented products.
    """

    def __setitem__(self, key: object, value: object) -> None:
        """Store nothing."""
