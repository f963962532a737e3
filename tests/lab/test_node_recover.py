"""`recover` with real firmware, PXE, GRUB and systemd-boot: a system passes its gate, and fails at a later boot."""

import pytest

from tests.lab.node.marks import REAL_NODE
from tests.lab.node.node import FIRST
from tests.lab.test_node_vm import ON_REQUEST, SETTLE

pytestmark = [*REAL_NODE, ON_REQUEST]

MISSING_MOUNT = "systemd.mount-extra=/dev/disk/by-label/gone:/srv:ext4:x-systemd.device-timeout=5", b"emergency mode"
PANIC = "root=/dev/vdb9 panic=30", b"Kernel panic - not syncing"
"""Kernel parameters, and what the console then shows. A generated system has `panic=30`, and so resets in a loop."""


def case(name, fault, **setup):
    return pytest.param(*fault, id=name, marks=pytest.mark.vm(installer=True, **setup))


@pytest.mark.parametrize(
    ("parameters", "symptom"),
    [
        case("systemd-boot-mount", MISSING_MOUNT),
        case("grub-panic", PANIC, loader="grub"),
        case("systemd-boot-panic", PANIC),
        case("grub-mirror-mount", MISSING_MOUNT, loader="grub", mirror=True),
    ],
)
def test_one_recover_brings_back_a_node_that_no_longer_boots(vm, parameters, symptom):
    broken = vm.lab.next_system(kernelParams=parameters)
    assert vm.update("--reboot", "never", "--soak", "1", settle=SETTLE) == 0
    assert vm.default() == broken
    checksum = vm.ssh("head -c 1M /dev/urandom > /var/lib/precious; sync; sha256sum /var/lib/precious")
    assert vm.plasmatui("power", "cycle", "node01", "--yes") == 0
    vm.lab.wait_for(lambda: symptom in vm.lab.console.read_bytes(), "the failure of its boot")

    assert vm.order("recover") == 0
    assert vm.booted() == FIRST
    vm.assert_runs(FIRST)
    assert vm.ssh("sha256sum /var/lib/precious") == checksum
    assert vm.ssh(f"readlink /nix/var/plasmatui/*-{broken}") == "rejected"
    assert vm.ssh("cat /boot*/grub/grubenv | grep -c next_entry=. || true") == "0"
    assert vm.ssh("ls /sys/firmware/efi/efivars | grep -c ^LoaderEntryOneShot || true") == "0"
