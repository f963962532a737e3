"""Read `render`: choices for rendered files."""

from __future__ import annotations

from ipaddress import IPv4Network
from typing import Final

from plasmatui.inventory import fields, values
from plasmatui.inventory.fields import Section
from plasmatui.inventory.inventory import RenderChoices
from plasmatui.inventory.source import Source

CHOICES: Final = {
    "address": ("static", "dhcp"),
    "boot_script": ("service", "file"),
    "service_modules": ("platform", "all"),
    "rpm_mirrors": ("apart", "merged"),
    "firewall": ("isolated", "open"),
    "ssh_addresses": ("admitted", "ignored"),
}


def read_render(top: Section, source: Source) -> RenderChoices:
    section = source.section(top, "render", (*CHOICES, "management_hosts"))
    hosts = tuple(each for each, _ in section.each("management_hosts", fields.as_text(_parse_host_or_network)))
    choices = {key: section.get(key, fields.one_of(words), "") for key, words in CHOICES.items()}
    return RenderChoices(**choices, management_hosts=hosts)


def _parse_host_or_network(text: str) -> IPv4Network:
    return values.network(text) if "/" in text else IPv4Network(values.ipv4(text))
