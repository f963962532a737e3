"""Read `render`: choices for rendered files whose default has changed between versions."""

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
}


def read_render(top: Section, source: Source) -> RenderChoices:
    section = source.section(top, "render", tuple(CHOICES))
    return RenderChoices(**{key: section.get(key, fields.one_of(words), "") for key, words in CHOICES.items()})
