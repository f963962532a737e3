"""Read `render`: choices for rendered files."""

from __future__ import annotations

from typing import Final

from plasmatui.inventory import fields
from plasmatui.inventory.fields import Section
from plasmatui.inventory.inventory import RenderChoices
from plasmatui.inventory.source import Source

CHOICES: Final = {
    "address": ("static", "dhcp"),
    "boot_script": ("service", "file"),
    "service_modules": ("platform", "all"),
    "rpm_mirrors": ("apart", "merged"),
}


def read_render(top: Section, source: Source) -> RenderChoices:
    section = source.section(top, "render", tuple(CHOICES))
    return RenderChoices(**{key: section.get(key, fields.one_of(words), "") for key, words in CHOICES.items()})
