"""The commands and files that a section of the manual shows."""

import re

from plasmatui.base.pages import find_page


def section(page, heading):
    return find_page(page).text().split(f"\n## {heading}\n")[1].split("\n## ")[0]


def commands(page, heading):
    text = re.sub(r"(?s)```.*?```", "", section(page, heading))
    return [line.strip() for line in text.splitlines() if line.startswith("    ")]


def files(page, heading):
    return re.findall(r"(?s)```\w+\n(.*?) *```", section(page, heading))
