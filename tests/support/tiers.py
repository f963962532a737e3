"""Which tests `tests/run` takes. A test is in the default run unless a mark or a path below leaves it out.

The default run has five minutes on two processors for what protects machines: every order on the simulated rack, the
guards, survival of a killed engine, the dialogs, and the code that sends something to a machine.
"""

from __future__ import annotations

import functools
from pathlib import Path
from typing import NamedTuple

import pytest

TESTS = Path(__file__).parents[1]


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
        ),
    ),
    Group(
        "rendered files and the HTTP server; help, completion and limits of the command line",
        paths=(
            *_files("unit/pxe", "quoting render_command traps"),
            *_files("unit/pxe/images", "bootfiles"),
            *_files("unit/pxe/service", "any_request bootcfg forms gotemplate https matchbox server"),
            *_files("unit/cli", "boots completion docs limits"),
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
                typing view_errors console_work first_view mixed_rack people""",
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
    *_files("lab", "libvirt node_vm node_recover first_hour"),
    *_files("sim", "unanswered disturbed_trial"),
    *_files("lab", "cluster_ceph cluster_kubernetes cluster_slurm node_update node_rollback node_drain pxe_boots"),
    *_files("sim", "engine_killed_anywhere mistakes bad_days two_engines new_rack engine_killed change_system"),
    *_files("sim", "site_life provision way_back etcd update update_boots boot_watch voters_die"),
    *_files("pty", "survival terminals hostile_screen"),
    *_files("lab", "sushy_emulator pxe_servers"),
    *_files("ui", "system_orders operations"),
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


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", choices=("default", "rest"), help="default: the tests of `tests/run`; rest: all others")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    if config.option.tier == "default" and any(_is_below(collection_path, group) for group in LEFT_OUT):
        return True
    return None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.option.tier:
        tiers: dict[str, list[pytest.Item]] = {"default": [], "rest": []}
        for item in items:
            tiers["rest" if any(_belongs(item, group) for group in LEFT_OUT) else "default"].append(item)
        items[:] = tiers.pop(config.option.tier)
        config.hook.pytest_deselected(items=tiers.popitem()[1])
    index = {path: number for number, path in enumerate(LONGEST)}
    items.sort(key=lambda item: index.get(item.path, len(index)))


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if config.option.tier == "default":
        terminalreporter.section("left out; ./tests/run --all runs these too, and the linters")
        for group in LEFT_OUT:
            terminalreporter.line(group.title)
