"""A virtual machine with a real LUKS disk, and systemd-cryptsetup, systemd-networkd and sshd in its initrd."""

import shlex
from pathlib import Path

import pytest

from tests.lab.node import luks
from tests.lab.node.lab import PLASMATUI, Lab, Setup
from tests.lab.node.marks import REAL_NODE
from tests.lab.node.node import FIRST, SSH, Node
from tests.lab.recover.test_recover import MISSING_MOUNT, assert_is_back, update
from tests.lab.update.test_boots_in_vm import SETTLE
from tests.support.documented import manual

pytestmark = [*REAL_NODE, pytest.mark.on_request("PLASMATUI_LUKS")]

PROMPT = b"Please enter passphrase for disk"
BY_HAND = (
    "ssh -F none -i key -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -p 2222 "
    "root@192.0.2.11 /bin/unlock-disk"
)


@pytest.fixture
def node(tmp_path, request):
    made = Node(Lab(tmp_path / "lab"))
    try:
        parts = {"builtin": True} | getattr(request, "param", {})
        made.lab.start(Setup(qemu=True, luks=str(luks.build_initrd()), **parts))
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


def install_cryptenroll(node):
    """NixOS has it. The lab's Debian gets it from the initrd's files, with the libraries that it lacks."""
    tree, has = Path(node.lab.setup.luks).with_name("tree"), Path(node.lab.setup.debian, "root")
    libraries = [path.relative_to(tree) for path in tree.glob("usr/lib/x86_64-linux-gnu/lib*")]
    files = " ".join(["usr/bin/systemd-cryptenroll", *(str(path) for path in libraries if not (has / path).exists())])
    script = """set -e
        mount -t tmpfs none /usr/local/bin; cd /usr/local/bin; tar x
        printf '#!/bin/sh\\nLD_LIBRARY_PATH=%s exec %s "$@"' $PWD/usr/lib/* $PWD/usr/bin/* >systemd-cryptenroll
        chmod +x systemd-cryptenroll
    """
    done = node.lab.run("sh", "-c", f'tar c -C {tree} {files} | "$@"', "sh", *SSH, script)
    assert done.returncode == 0, done.stderr


@pytest.mark.needs("swtpm")
@pytest.mark.parametrize("node", [{"tpm": True}], indirect=True, ids=["swtpm"])
def test_tpm_opens_the_disk_until_its_pcr_changes_and_then_the_engine_does(node):
    lab = node.lab
    lab.wait_for(lambda: lab.console.exists() and PROMPT in lab.console.read_bytes(), "the prompt")
    lab.wait_for(lambda: lab.run("sh", "-c", f"{BY_HAND} <secrets/node01/disk.key").returncode == 0, "the open disk")
    node.wait_until_healthy()
    install_cryptenroll(node)
    (line,) = manual.commands("encryption.md", "Unlock with a TPM")
    done = lab.run("sh", "-c", line.replace("plasmatui", shlex.join(PLASMATUI), 1))
    assert done.returncode == 0, done.stderr

    # The first reboot also shows the recipe's weakness: the TPM accepts another command line.
    for operation, parameter, asks in (("1", "lab.other", False), ("2", luks.CHANGE_PCR, True)):
        seen = lab.console.stat().st_size
        new = lab.next_system(kernelParams=f"{luks.SETTINGS['kernelParams']} {parameter}")
        assert node.update("--reboot", "instead", "--soak", "1", settle=SETTLE) == 0
        assert node.booted() == new
        assert asks or PROMPT not in lab.console.read_bytes()[seen:]  # the engine may answer before it is printed
        assert node.plasmatui("ops", "log", operation, "node01") == 0
        assert ("sending disk.key to its initrd" in node.output) == asks
    assert lab.bmc.orders() == []


@pytest.mark.parametrize("node", [{"builtin": False, "installer": True}], ids=["pxe"], indirect=True)
def test_one_recover_brings_back_an_encrypted_node_that_no_longer_boots(node):
    lab = node.lab
    lab.wait_for(lambda: lab.run("sh", "-c", f"{BY_HAND} --asks").returncode == 0, "the initrd's sshd")
    assert node.order("recover") == 0
    node.wait_until_healthy()
    update(node, f"{luks.SETTINGS['kernelParams']} {MISSING_MOUNT[0]}")
    checksum = node.ssh("head -c 1M /dev/urandom > /var/lib/precious; sync; sha256sum /var/lib/precious")
    assert node.order("reboot", "--settle", str(SETTLE)) == 1
    assert node.order("recover") == 0
    assert_is_back(node, checksum)
    assert node.default() == FIRST
