"""Which run takes which test. Each test is in exactly one tier:

    default   `tests/run`: what protects machines. Each operation, guard and refusal, and a few drawn days.
    rest      every `.ci/run`: the groups of `LEFT_OUT`, and what `tests/tiers.toml` lists under `rest`.
    more      `.ci/run more`: the tests on request, and what `tests/tiers.toml` lists under `more` or samples.

A test that nothing names is in the default tier.
"""

from __future__ import annotations

import functools
import tomllib
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.support.sampling import sample

TESTS = Path(__file__).parents[1]
TIERS = ("default", "rest", "more")

LISTS = tomllib.loads((TESTS / "tiers.toml").read_text())
WHOLE_FILE = "*"


class Group(NamedTuple):
    """Tests that the default run leaves out: those with one of the marks, and those below one of the paths."""

    title: str
    marks: tuple[str, ...] = ()
    paths: tuple[Path, ...] = ()


def _files(folder: str, names: str) -> tuple[Path, ...]:
    return tuple(TESTS / folder / f"test_{name}.py" for name in names.split())


LEFT_OUT = (
    Group(
        "real third-party programs, pyghmi and QEMU",
        ("lab", "vm", "needs"),
        (TESTS / "lab", *_files("unit/bmc", "pyghmi_driver")),
    ),
    Group("tests that need root", ("root",)),
    Group("the screen in a real terminal", ("pty",), (TESTS / "pty",)),
    Group(
        "the simulated rack with the engine as a process, in real time",
        paths=_files(
            "sim",
            """bad_days bench_end boot_service boot_watch cluster_clients drill engine_killed full_disk
            health_watch new_rack own_commands past released_answers secrets_hunt tools_as_programs""",
        ),
    ),
    Group(
        "the engine's own process, and what it records",
        paths=_files("engine", "large metrics own_output past process recording service single starter"),
    ),
    Group(
        "reading logs, consoles and sensors; checks that only look",
        paths=(
            TESTS / "unit/watch",
            TESTS / "unit/checks",
            *_files("sim", "check_online unattended"),
            *_files("unit/bmc", "consoles discovery outages"),
            *_files("unit/bmc/redfish", "logs readings session tls vendors"),
            *_files("unit/nix", "endings examples jsonlog progress"),
            *_files("unit/remote", "crash_traces lldp"),
        ),
    ),
    Group(
        "rendered files and the HTTP server; help, completion and limits of the command line",
        paths=(
            *_files("unit/pxe", "quoting render_command traps"),
            *_files("unit/pxe/images", "bootfiles"),
            *_files("unit/pxe/service", "any_request bootcfg forms gotemplate https matchbox server"),
            *_files("unit/cli", "boots completion docs limits reading"),
        ),
    ),
    Group(
        "more cases of updates, installers, boot logs, backups and rotated keys",
        paths=_files(
            "sim",
            """update update_boots update_engine provision_answers boot_evidence backup cert_rotation key_rotation
            chosen_image install_time""",
        ),
    ),
    Group(
        "views of the screen that change no machine",
        paths=(
            TESTS / "ui/widgets",
            TESTS / "unit/ui",
            *_files(
                "ui",
                """boot checks cockpit commandline consoles documented_keys first_steps frames health keeping keys large
                link logs monkey mouse narrowing nodes pipeline pxe small snapshots themes timeline toasts tour travel
                typing view_errors console_work first_view mixed_rack people
                lines tails welcome""",
            ),
        ),
    ),
    Group("the simulator's own tests", paths=(TESTS / "unit/sim",)),
    Group(
        "fuzzing and the random walk, imports from other tools, and building the package",
        paths=(
            TESTS / "fuzz",
            TESTS / "unit/importing",
            *_files("unit/packaging", "wheel"),
            *_files("sim", "random_walk"),
        ),
    ),
    Group("single tests that are marked as slow, or repeat one of this run in many ways", ("slow", "many")),
)

LONGEST = (
    *_files("lab", "libvirt node_recover node_vm first_hour"),
    *_files("lab", "node_update node_rollback cluster_ceph cluster_kubernetes cluster_slurm node_drain pxe_boots"),
    *_files("lab", "node_watch cluster_etcd cluster_consul"),
    *_files("sim", "drawn_days days_by_cause boot_waits unanswered disturbed_trial last_good"),
    *_files("sim", "engine_killed_anywhere mistakes bad_days two_engines new_rack engine_killed change_system"),
    *_files("sim", "site_life provision way_back etcd update update_boots boot_watch voters_die"),
    *_files("pty", "survival terminals hostile_screen"),
    *_files("lab", "sushy_emulator pxe_servers"),
    *_files("ui", "system_orders operations"),
    *_files("engine", "quorum_properties"),
)
"""Files that begin first, so that none is left to a single worker at the end."""


@functools.cache
def _is_below(path: Path, group: Group) -> bool:
    return f"{path}/".startswith(tuple(f"{each}/" for each in group.paths))


def _needs_only_usual_programs(mark: pytest.Mark) -> bool:
    return mark.name == "needs" and set(mark.args) <= {"git", "ssh"}


def _belongs(item: pytest.Item, group: Group) -> bool:
    marks = {mark.name for mark in item.iter_markers() if not _needs_only_usual_programs(mark)}
    return not marks.isdisjoint(group.marks) or _is_below(item.path, group)


@functools.cache
def _names(section: str, path: Path) -> frozenset[str]:
    """Return what a section of `tiers.toml` lists for a file."""
    return frozenset(LISTS[section].get(str(path).removeprefix(f"{TESTS}/"), ()))


def _function(item: pytest.Item) -> str:
    return item.name.partition("[")[0]


def _is_listed(item: pytest.Item, section: str) -> bool:
    names = _names(section, item.path)
    beginnings = tuple(name.removesuffix("*") for name in names if name.endswith("*"))
    return _function(item) in names or item.name in names or item.name.startswith(beginnings)


def _tier_by_name(item: pytest.Item) -> str:
    if item.get_closest_marker("on_request") or _is_listed(item, "more"):
        return "more"
    if _is_listed(item, "default"):
        return "default"
    if _is_listed(item, "rest") or any(_belongs(item, group) for group in LEFT_OUT):
        return "rest"
    return "default"


def _outside_of_samples(items: list[pytest.Item]) -> Iterator[pytest.Item]:
    tables = defaultdict(list)
    for item in items:
        if hasattr(item, "callspec") and _is_listed(item, "sampled"):
            tables[item.path, _function(item)].append(item)
    for cases in tables.values():
        chosen = sample([tuple(map(repr, case.callspec.params.values())) for case in cases])
        yield from (case for position, case in enumerate(cases) if position not in chosen)


def _tiers_of(items: list[pytest.Item]) -> dict[pytest.Item, str]:
    tiers = {item: _tier_by_name(item) for item in items}
    in_rest = [item for item in items if tiers[item] == "rest"]
    return tiers | dict.fromkeys(_outside_of_samples(in_rest), "more")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", choices=TIERS, help="run only this tier; tests/support/tiers.py explains them")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Each worker imports every file that is collected, so a file of a later tier is not."""
    tier = config.option.tier
    if tier in ("default", "rest") and WHOLE_FILE in _names("more", collection_path):
        return True
    if tier == "default" and WHOLE_FILE in _names("rest", collection_path):
        return True
    if tier == "default" and any(_is_below(collection_path, group) for group in LEFT_OUT):
        return True
    return None


@pytest.hookimpl(tryfirst=True)  # a sample is drawn from the whole table, before -k and -m choose
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if wanted := config.option.tier:
        tiers = _tiers_of(items)
        config.hook.pytest_deselected(items=[item for item in items if tiers[item] != wanted])
        items[:] = [item for item in items if tiers[item] == wanted]
    index = {path: number for number, path in enumerate(LONGEST)}
    items.sort(key=lambda item: index.get(item.path, len(index)))


def _stale_entries() -> Iterator[str]:
    """Name the listed functions that are gone. A renamed test loses nothing: it runs in its earlier tier again."""
    for section in LISTS.values():
        for file, names in section.items():
            source = (TESTS / file).read_text() if (TESTS / file).exists() else ""
            for name in names:
                start = "def test_" if name == WHOLE_FILE else f"def {name.partition('[')[0]}("
                if start not in source:
                    yield f"{file}: {name}"


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if config.option.tier:
        for entry in _stale_entries():
            terminalreporter.line(f"tests/tiers.toml lists a test that does not exist: {entry}", yellow=True)
    if config.option.tier == "default":
        terminalreporter.section("left out; ./tests/run --all runs these too, and the linters")
        for group in LEFT_OUT:
            terminalreporter.line(group.title)
        terminalreporter.line("further stories of the same operations and dialogs, which tests/tiers.toml lists")
    if config.option.tier == "rest":
        terminalreporter.section("left out; .ci/run more runs these")
        terminalreporter.line("the tests on request, which docs/develop/testing.md lists with their variables")
        terminalreporter.line(f"tests of {len(LISTS['more'])} files, which tests/tiers.toml lists under `more`")
        terminalreporter.line("the cases outside of the samples of the tables that it lists under `sampled`")
