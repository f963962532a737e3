"""A virtual machine with a real LUKS disk, and systemd-cryptsetup, systemd-networkd and sshd in its initrd."""

import os

import pytest

from tests.lab.node import luks
from tests.lab.node.lab import Lab, Setup
from tests.lab.node.marks import REAL_NODE
from tests.lab.node.node import Node
from tests.lab.test_node_vm import SETTLE

pytestmark = [*REAL_NODE, pytest.mark.skipif("PLASMATUI_LUKS" not in os.environ, reason="on request: PLASMATUI_LUKS")]

PROMPT = b"Please enter passphrase for disk"
BY_HAND = (
    "ssh -F none -i key -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -p 2222 "
    "root@192.0.2.11 /bin/unlock-disk"
)


@pytest.fixture
def node(tmp_path):
    made = Node(Lab(tmp_path / "lab"))
    try:
        made.lab.start(Setup(qemu=True, builtin=True, luks=str(luks.build_initrd())))
        yield made
    finally:
        made.lab.stop()
        print(made.lab.logs())  # noqa: T201 - shown if the test failed


def test_encrypted_node_is_recovered_and_then_updated_with_a_reboot_unattended(node):
    """No DHCP server runs, and no engine saw the first prompt."""
    lab = node.lab
    lab.wait_for(lambda: lab.console.exists() and PROMPT in lab.console.read_bytes(), "the prompt")
    lab.wait_for(lambda: lab.run("sh", "-c", f"{BY_HAND} --asks").returncode == 0, "the initrd's sshd")
    for _ in range(4):  # systemd's usual three tries are not the end
        assert lab.run("sh", "-c", f"echo wrong | {BY_HAND}").returncode == 3

    assert node.order("recover") == 0
    node.wait_until_healthy()
    assert node.ssh("cat /sys/block/dm-0/dm/uuid").startswith("CRYPT-LUKS2-")

    new = lab.next_system(initrdTag="1")
    assert node.update("--reboot", "instead", "--soak", "1", settle=SETTLE) == 0
    assert node.booted() == new
    node.assert_runs(new)
    assert lab.bmc.orders() == []
    assert node.plasmatui("ops", "log", "2", "node01") == 0
    assert "sending disk.key to its initrd" in node.output
    kept = [path for path in (lab.console, *(lab.directory / "home").rglob("*")) if path.is_file()]
    assert not [path for path in kept if luks.PASSPHRASE.strip().encode() in path.read_bytes()]
