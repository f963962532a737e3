"""A machine's BIOS settings and firmware versions, as its BMC reports them."""

from collections.abc import Mapping
from typing import Final

import msgspec

SECURE_BOOT: Final = "SecureBoot"
"""Name of Secure Boot among the settings, whatever resource holds it. It is `Enabled` or `Disabled`."""


class Bios(msgspec.Struct, frozen=True):
    """A machine's BIOS settings and firmware versions.

    Values are text; switches are `true` and `false`. Passwords are omitted.

    Attributes:
        model: maker and model. pending: settings that get another value at the next boot.
        versions: firmware by the name of its part.
        uefi, cores, memory_gib: None if the BMC does not report it.
        unread: why parts could not be read.
    """

    model: str = ""
    settings: dict[str, str] = {}
    pending: dict[str, str] = {}
    versions: dict[str, str] = {}
    uefi: bool | None = None
    cores: int | None = None
    memory_gib: float | None = None
    unread: tuple[str, ...] = ()

    @property
    def has_settings(self) -> bool:
        """Whether there are settings besides Secure Boot, which has a resource of its own."""
        return bool(self.settings.keys() - {SECURE_BOOT})

    def differing(self, wanted: Mapping[str, str]) -> dict[str, str]:
        """Return the wanted settings that the BIOS lacks, or that will have another value after the next boot."""
        coming = self.settings | self.pending
        return {name: value for name, value in wanted.items() if not same_value(coming.get(name), value)}


def same_value(found: str | None, wanted: str) -> bool:
    return found is not None and found.casefold() == wanted.casefold()
