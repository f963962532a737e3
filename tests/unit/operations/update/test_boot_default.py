"""Which system is a node's boot default after a repair."""

import pytest

from plasmatui.nix.boot_entries import BootEntry
from plasmatui.nix.boot_loader import BootLoader, LoaderKind
from plasmatui.operations.runner.errors import NodeFailedError
from plasmatui.operations.update import boot_entries
from plasmatui.operations.update.system_change_types import TargetSystem
from tests.support.stepwork import StepWork, answer, failure_of

FULL = NodeFailedError("bootloader-failed", "No space left on device")


def menu(default):
    entries = (
        BootEntry(system, number, f"{system}/init", default=system == default)
        for number, system in ((5, "old"), (5, "special"), (6, "new"))
    )
    return BootLoader(LoaderKind.SYSTEMD_BOOT, tuple(entries), "")


@pytest.mark.parametrize(
    ("write", "readings", "error"),
    [
        (None, [BootLoader()], None),
        (FULL, [menu("new"), menu("old")], None),
        (FULL, [BootLoader()], FULL),
        (FULL, [menu("new"), BootLoader()], FULL),
    ],
)
async def test_unreadable_boot_loader_does_not_excuse_a_failed_write(monkeypatch, write, readings, error):
    answer(
        monkeypatch,
        boot_entries,
        make_boot_default=write,
        read_boot_loader=readings,
        system_host=None,
        run_with_retries=None,
    )
    assert await failure_of(boot_entries.force_boot_default(StepWork(), TargetSystem("old", 5), "old")) is error
