"""List, find and search the pages of the manual: in the installed package, or beside it in a checkout.

A page is known by its file's name without `.md`, which is unique, so no caller needs to know its folder.
"""

from __future__ import annotations

import os
import re
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import plasmatui
from plasmatui.base.ranking import Document, Index
from plasmatui.base.synonyms import SYNONYMS

INDEX = "README.md"
TROUBLESHOOTING = "reference/troubleshooting.md"

FOLDERS = {
    "start": "Start",
    "tasks": "Tasks",
    "repair": "When something is wrong",
    "boot": "Network boot",
    "reference": "Reference",
    "develop": "Develop plasmatui",
}
"""The folders with their titles, in reading order."""

LINK = re.compile(r"\[([^\]]+)\]\(([^)\s]+)\)")
"""A link's text and its target."""

_HEADING = re.compile(r"(#+) (.+)")
_BESIDE = ("README.md", "CHANGELOG.md", "CONTRIBUTING.md")
_BETWEEN_SENTENCES = re.compile(r"\n(?=\s*(?:\n|\||- |\d+\. ))|(?<=[a-z`)]\.)\s+(?=[A-Z`\[][^|]*(?:\n|$))")
"""The end of a paragraph, of a list's item, of a table's row, or of a sentence outside a table."""
_MARKUP = re.compile(r"^ *```.*$|^\|[-| :]+\|$|\*\*", re.MULTILINE)
"""The fences of a block, the rule below a table's head, and bold type."""

_WEIGHTS = {"troubleshooting": 0.75, "commands": 0.85, "keys": 0.7, "glossary": 0.8, "develop": 0.5, "": 0.4}
"""How much a page or a folder counts in a search. These have every word, and seldom the whole answer."""
_MOST_PARTIAL_HITS = 10


@dataclass(frozen=True)
class Section:
    """A heading with the text below it. The first section of a page is the whole page."""

    page: Page
    heading: str
    level: int
    text: str
    """With the heading's line, and with all sections below this one."""
    own_text: str
    """Only up to the next heading."""

    @property
    def anchor(self) -> str:
        return anchor_of(self.heading)


@dataclass(frozen=True)
class Page:
    name: str
    folder: str
    """One of `FOLDERS`, or empty for the index and for the files beside the manual."""
    path: Path

    def text(self) -> str:
        return self.path.read_text(encoding="utf-8")

    def title(self) -> str:
        return self.text().partition("\n")[0].lstrip("# ")

    def sections(self) -> list[Section]:
        lines = self.text().splitlines(keepends=True)
        levels = _heading_levels(lines)
        sections = []
        for start, level in levels.items():
            later = [number for number in levels if number > start]
            own_end = next(iter(later), None)
            end = next((number for number in later if levels[number] <= level), None)
            heading = lines[start].lstrip("#").strip()
            sections.append(Section(self, heading, level, "".join(lines[start:end]), "".join(lines[start:own_end])))
        return sections

    def section(self, heading: str) -> Section | None:
        """Return the section with exactly this heading or anchor. One that has moved may be on another page."""
        anchor = anchor_of(heading)
        return self._section_here(anchor) or self.moved_sections().get(anchor)

    def _section_here(self, anchor: str) -> Section | None:
        return next((section for section in self.sections() if section.anchor == anchor), None)

    def moved_sections(self) -> dict[str, Section]:
        """Return the sections that were renamed or moved away since a release, by their former anchors."""
        from plasmatui import knowledge  # it loads YAML, which most commands do without

        moved = {}
        for former, target in knowledge.load("moved_sections").get(self.name, {}).items():
            name, _, anchor = target.partition("#")
            page = find_page(name)
            if page is not None and (section := page._section_here(anchor)):
                moved[former] = section
        return moved

    def linked_file(self, target: str) -> Path:
        """Return the file that a link of this page leads to."""
        file = target.partition("#")[0]
        return Path(os.path.normpath(self.path.parent / file)) if file else self.path

    def linked_page(self, target: str) -> Page | None:
        """Return the page that a link of this page leads to, or None if it leads to something else."""
        file = self.linked_file(target)
        return next((page for page in all_pages() if page.path == file), None)


@dataclass(frozen=True)
class Hit:
    section: Section
    line: str
    """The sentence or row of the section that fits the search best, without the targets of its links."""

    @property
    def excerpt(self) -> str:
        """The line as plain text. A table's row reads `first cell: second; third`."""
        if not self.line.startswith("|"):
            return self.line.removeprefix("- ")
        cells = (cell.strip().replace("\\|", "|") for cell in re.split(r"(?<!\\)\|", self.line))
        first, *others = [cell for cell in cells if cell] or [""]
        return f"{first}: {'; '.join(others)}" if others else first


def docs_dir() -> Path:
    """Return the directory of the documentation. It may be missing if a packager left it out."""
    package = Path(plasmatui.__file__).parent
    inside = package / "docs"
    return inside if inside.is_dir() else package.parent / "docs"


def all_pages() -> list[Page]:
    """Return the pages by folder, and then `index`, `readme`, `changelog` and `contributing`."""
    return list(_pages_in(docs_dir()))


@cache
def _pages_in(root: Path) -> list[Page]:
    pages = [Page(path.stem, folder, path) for folder in FOLDERS for path in sorted((root / folder).glob("*.md"))]
    others = [Page("index", "", root / INDEX)]
    others += [Page(Path(file).stem.lower(), "", root.parent / file) for file in _BESIDE]
    return pages + [page for page in others if page.path.is_file()]


def find_page(name: str) -> Page | None:
    """Return a page by its name. Folders and `.md` are ignored, so `docs/repair.md` in an old message is found too."""
    wanted = "index" if name == INDEX else name.rpartition("/")[2].removesuffix(".md").lower()
    return next((page for page in all_pages() if page.name == wanted), None)


def search(query: str, pages: Sequence[Page] | None = None) -> list[Hit]:
    """Return the sections that fit the query, best first. Only the first ten may lack some of its words."""
    sections, index = _indexed(tuple(all_pages() if pages is None else pages))
    return [
        Hit(sections[match.number], match.sentence)
        for place, match in enumerate(index.search(query))
        if match.has_all_words or place < _MOST_PARTIAL_HITS
    ]


@cache
def _indexed(pages: tuple[Page, ...]) -> tuple[list[Section], Index]:
    from plasmatui import knowledge  # it loads YAML, which most commands do without

    topics: dict[str, dict[str, str]] = knowledge.load("topics")
    sections = [section for page in pages for section in page.sections()]
    link_texts: dict[tuple[Path, str], list[str]] = defaultdict(list)
    for page in pages:
        for text, target in LINK.findall(page.text()):
            link_texts[page.linked_file(target), target.partition("#")[2]].append(text)

    documents = []
    title = ""
    for section in sections:
        page = section.page
        if section.level == 1:
            title = section.heading
        labels = [title, *link_texts[page.path, section.anchor if section.level > 1 else ""]]
        body = _MARKUP.sub("", LINK.sub(r"\1", section.own_text.partition("\n")[2]))
        sentences = [" ".join(each.split()) for each in _BETWEEN_SENTENCES.split(body) if each.strip()]
        weight = _WEIGHTS.get(page.name, _WEIGHTS.get(page.folder, 1.0))
        asked = topics.get(page.name, {}).get(section.anchor, "").split(",")
        documents.append(Document(section.heading, " ".join(labels), sentences, weight, asked))
    return sections, Index(documents, SYNONYMS)


def anchor_of(heading: str) -> str:
    """Return a heading's anchor in the form that repository web pages use."""
    words = re.sub(r"[^\w\- ]", "", heading.lstrip("#").strip().lower())
    return words.replace(" ", "-")


def help_command(topic: str, heading: str = "") -> str:
    """Return the command that prints a page, or the section with this heading or anchor."""
    return f"plasmatui help {topic} {anchor_of(heading)}".rstrip()


def finding_page(finding: str) -> str:
    """Return a finding's `page` for JSON. It keeps its released form without a folder, which `help` accepts."""
    return f"docs/troubleshooting.md#{finding}"


def _heading_levels(lines: Sequence[str]) -> dict[int, int]:
    """Return the level of each heading by the index of its line. A comment in a fenced block is no heading."""
    levels = {}
    fenced = False
    for number, line in enumerate(lines):
        heading = _HEADING.match(line)
        if line.lstrip().startswith("```"):
            fenced = not fenced
        elif heading and not fenced:
            levels[number] = len(heading[1])
    return levels
