"""Read a matchbox data directory: groups that select machines by labels, and their profiles.

Semantics: matchbox 0.11, its documentation and tests. A group matches if all its selectors equal the request's labels.
The group with most selectors wins, and among equals the one whose sorted `key=value` text is last.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from plasmatui.base.macs import parse_go_mac
from plasmatui.pxe.service.boot_source import Answer, Boot, Choice, Problem, Terms
from plasmatui.pxe.service.butane import program
from plasmatui.pxe.service.documents import Document, WrongDocumentError
from plasmatui.pxe.service.folder import StoredFile, StoreFolder
from plasmatui.pxe.service.gofunctions import Texts
from plasmatui.pxe.service.payloads import PayloadError, Template, environment, render
from plasmatui.pxe.service.query import Query
from plasmatui.pxe.service.scripts import plain_script

_TEMPLATES: Final = ("ignition", "cloud", "generic")
_DIRECTORIES: Final = ("groups", "profiles", *_TEMPLATES)


@dataclass(frozen=True)
class Group:
    """A selection of machines by labels. `document` knows the line numbers of its file."""

    id: str
    path: str
    profile: str
    selector: Mapping[str, str]
    metadata: Mapping[str, Any]

    @property
    def text(self) -> str:
        """The selectors as text, which decides between groups with the same number of them."""
        return ",".join(f"{key}={value}" for key, value in sorted(self.selector.items()))


@dataclass(frozen=True)
class Profile:
    """Boot configuration for a group's machines, if any, and the names of its templates by endpoint."""

    id: str
    boot: Boot | None
    templates: Mapping[str, str]


Parsed = Group | Profile | Template


@dataclass(frozen=True)
class Index:
    """Groups by their selectors. A search needs one look-up for each set of selector keys, however many groups there
    are.

    Attributes:
        shapes: sets of keys, the largest first; for each, the groups by their values.
    """

    shapes: tuple[tuple[tuple[str, ...], Mapping[tuple[str, ...], Group]], ...] = ()
    profiles: Mapping[str, Profile] = field(default_factory=dict)
    warnings: tuple[Problem, ...] = ()

    def matches(self, labels: Mapping[str, str]) -> Iterator[tuple[tuple[str, ...], Group | None]]:
        """Return the matching group, or None, for each set of keys that the labels contain or a group matches by.
        The largest set comes first."""
        for keys, groups in self.shapes:
            # A selector with an empty value selects machines that do not send the label, too.
            group = groups.get(tuple([labels.get(key, "") for key in keys]))
            if group is not None or all(key in labels for key in keys):
                yield keys, group

    def select(self, labels: Mapping[str, str]) -> Group | None:
        """Return the group that wins."""
        best: Group | None = None
        for keys, group in self.matches(labels):
            if best is not None and len(keys) < len(best.selector):
                break
            if group is not None and (best is None or group.text > best.text):
                best = group
        return best


class MatchboxSource:
    """Groups and profiles of a directory."""

    kind = "matchbox"

    def __init__(self, root: Path) -> None:
        self._index = Index()
        self._folder = StoreFolder[Parsed](root, _DIRECTORIES, _parse, self._digest)

    @property
    def problems(self) -> Sequence[Problem]:
        return (*self._folder.problems, *self._index.warnings)

    @property
    def rules(self) -> int:
        return sum(len(groups) for _, groups in self._index.shapes)

    async def refresh(self) -> bool:
        return await self._folder.refresh()

    async def look(self) -> bool:
        return await self._folder.look()

    def close(self) -> None:
        self._folder.close()

    def replaced(self, path: str) -> None:
        """Note that the gRPC API has written or deleted a file."""
        self._folder.replaced(path)

    def group_for(self, labels: Mapping[str, str]) -> Group | None:
        """Return the group that a machine with these labels belongs to."""
        return self._index.select(labels)

    def boot(self, query: Query) -> Boot | None:
        """See `Source`. A group without its profile boots nothing; the next group is not tried."""
        _, profile = self._select(query)
        return profile.boot if profile is not None else None

    def answer(self, endpoint: str, query: Query) -> Answer | None:
        group, profile = self._select(query)
        if group is None:
            return None
        if endpoint == "metadata":
            return Answer(environment(variables(group, query)).encode(), "plain/text")
        name = profile.templates.get(endpoint, "") if profile is not None else ""
        file = self._folder.files.get(f"{endpoint}/{name}") if name else None
        if file is None or not isinstance(file.value, Template):
            return None
        try:
            found = render(file.value, variables(group, query))
        except PayloadError:
            return None
        return replace(found, ranged=endpoint != "ignition")

    def script(self, query: Query, terms: Terms) -> str | None:
        return plain_script(self.boot(query), query, terms)

    def macs(self, mac: str) -> tuple[str, ...]:
        return (mac,)

    def choice(self, query: Query) -> Choice:
        index = self._index
        steps = [f"labels: {_labels(query.labels)}"]
        if "mac" in {name.lower() for name in query.values} - {name.lower() for name in query.labels}:
            steps.append("mac is skipped: it is not a MAC address")
        for keys, group in index.matches(query.labels):
            what = f"groups that select by {', '.join(keys)}" if keys else "groups without selectors"
            steps.append(f"{what}: {f'{group.id} matches' if group is not None else 'none matches'}")
        group, profile = self._select(query)
        if group is None:
            return Choice((*steps, "no group matches: nothing is served"))
        steps.append(f"chosen: {group.path}, which has most selectors ({group.text or 'none'})")
        if profile is None:
            steps.append(f"profiles/{group.profile}.json is missing or damaged: nothing is served")
            return Choice(tuple(steps), f"group {group.id}")
        steps.append(f"profile: {profile.id}{'' if profile.boot is not None else ', which has no boot: no script'}")
        for endpoint, name in profile.templates.items():
            if name:
                steps.append(f"/{endpoint}: {self._explain(endpoint, name, group, query)}")
        return Choice(tuple(steps), f"group {group.id}, profile {profile.id}", profile.boot)

    def _explain(self, endpoint: str, name: str, group: Group, query: Query) -> str:
        path = f"{endpoint}/{name}"
        file = self._folder.files.get(path)
        if file is None or not isinstance(file.value, Template):
            return f"{path} is missing or damaged"
        try:
            answer = render(file.value, variables(group, query))
        except PayloadError as error:
            return f"{path} cannot be served: {error}"
        if answer.butane:
            converter = program()
            return f"{path}, Butane, " + (f"converted by {converter}" if converter else "and butane is not installed")
        return f"{path}, {len(answer.body)} bytes"

    def _select(self, query: Query) -> tuple[Group | None, Profile | None]:
        index = self._index
        group = index.select(query.labels)
        return group, index.profiles.get(group.profile) if group is not None else None

    def _digest(self, files: dict[str, StoredFile[Parsed]]) -> None:
        self._index = make_index(files)


def make_index(files: Mapping[str, StoredFile[Parsed]]) -> Index:
    """Index the groups and profiles of a directory, and report those that can never be served."""
    groups = sorted((f.value for f in files.values() if isinstance(f.value, Group)), key=lambda group: group.id)
    profiles = {f.value.id: f.value for f in files.values() if isinstance(f.value, Profile)}
    shapes: dict[tuple[str, ...], dict[tuple[str, ...], Group]] = {}
    warnings = []
    for group in groups:
        keys = tuple(sorted(group.selector))
        taken = shapes.setdefault(keys, {}).setdefault(tuple(group.selector[key] for key in keys), group)
        if taken is not group:
            message = f"is never chosen: {taken.path} selects the same machines ({group.text or 'all'})"
            warnings.append(Problem(group.path, 0, message, warning=True))
        if group.profile not in profiles:
            message = f"its profile {group.profile!r} is missing or damaged: its machines boot nothing"
            warnings.append(Problem(group.path, 0, message, warning=True))
    for profile in profiles.values():
        warnings += [
            Problem(f"profiles/{profile.id}.json", 0, f"{endpoint}/{name} is missing", warning=True)
            for endpoint, name in profile.templates.items()
            if name and f"{endpoint}/{name}" not in files
        ]
    ordered = sorted(shapes.items(), key=lambda item: len(item[0]), reverse=True)
    return Index(tuple(ordered), profiles, tuple(sorted(warnings, key=lambda problem: problem.file)))


def variables(group: Group, query: Query) -> dict[str, Any]:
    """Return the variables for a group's templates: its metadata, its selectors in lower case, and the request."""
    selector = {key.lower(): value for key, value in group.selector.items()}
    request = {"query": Texts(query.labels), "raw_query": query.raw}
    return {**group.metadata, **selector, "request": request}


def _labels(labels: Mapping[str, str]) -> str:
    return ", ".join(f"{key}={value}" for key, value in sorted(labels.items())) or "none"


def _parse(path: str, data: bytes) -> Parsed:
    folder, _, name = path.partition("/")
    text = data.decode("utf-8", "replace")
    if folder in _TEMPLATES:
        return Template(folder, name, text)
    if not name.endswith(".json"):
        raise WrongDocumentError(0, "is not read: expected a name that ends with .json")
    document = Document(text)
    stem = name.removesuffix(".json")
    return _group(stem, path, document) if folder == "groups" else _profile(stem, document)


def read_selector(document: Document) -> dict[str, str]:
    """Return the selectors of a group's file, with a MAC address in its usual form. Raises WrongDocumentError."""
    selector = {}
    for key, value in document.object("selector").items():
        if not isinstance(value, str):
            raise document.wrong(f"selector.{key}", value, "a string")
        mac = parse_go_mac(value) if key.lower() == "mac" else value
        if mac is None:
            raise WrongDocumentError(document.line_of(key), f"selector.{key}: {value!r} is not a MAC")
        selector[key] = mac
    return selector


def _group(name: str, path: str, document: Document) -> Group:
    return Group(name, path, document.text("profile"), read_selector(document), document.object("metadata"))


def _profile(name: str, document: Document) -> Profile:
    boot = document.object("boot")
    args = document.texts("args", boot)
    given = Boot(document.text("kernel", boot), document.texts("initrd", boot), args, " ".join(args))
    return Profile(
        name,
        given if document.has("boot") else None,
        {endpoint: document.text(f"{endpoint}_id") for endpoint in _TEMPLATES},
    )
