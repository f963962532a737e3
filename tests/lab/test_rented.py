"""A Debian behind a routed /32 and a link-local IPv6 gateway is installed over, with real kexec and nixos-anywhere.

The flake is generated, and evaluated with a whole nixpkgs. The system that is built from it is the lab's Debian, whose
networkd gets the evaluated network file. On request: see docs/develop/testing.md.
"""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from plasmatui.inventory.loader import load
from tests.lab.jump import installing
from tests.lab.node.debian import HERE as NODE
from tests.lab.node.lab import PLASMATUI, Lab, Setup, missing
from tests.lab.rented.inside import GATEWAY, IPV4, IPV6, WITHOUT_IPV4

pytestmark = [
    pytest.mark.lab,
    pytest.mark.timeout(3600),
    pytest.mark.skipif(
        not {"PLASMATUI_NIXOS_ANYWHERE", "PLASMATUI_NIXOS_IMAGES"} <= os.environ.keys(),
        reason="on request: PLASMATUI_NIXOS_ANYWHERE and PLASMATUI_NIXOS_IMAGES are not set",
    ),
]


class RentedLab(Lab):
    PROGRAM = "tests.lab.rented.inside"

    def environment(self):
        return super().environment() | {"PATH": f"/lab/bin:{super().environment()['PATH']}"}

    def plasmatui(self, *words):
        with (self.directory / "commands.out").open("a") as log:
            argv = self.command(*PLASMATUI, *words)
            return subprocess.call(argv, env=self.environment(), stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def ssh(self, address, key, command, *options):
        options = ("-F", "none", "-o", "BatchMode=yes", "-o", "ConnectTimeout=30", "-i", key, *options)
        return self.run("ssh", *options, f"root@{address}", command)

    def point_flake_at_checkouts(self):
        flake, checkouts = self.directory / "flake", installing.checkouts()
        inputs = re.compile(r'"github:[^/]*/(nixpkgs|disko)[^"]*"')
        text = inputs.sub(lambda found: f'"path:{checkouts[found[1]]}"', (flake / "flake.nix").read_text())
        (flake / "flake.nix").write_text(text)
        shutil.copytree(NODE / "flake", flake / "modules/lab")
        (flake / "modules/lab/settings.json").write_text('{"loader": "grub"}')
        module = Path(installing.__file__).with_name("system.nix").read_text()
        (flake / "modules/default.nix").write_text(module.replace("10-provisioning", "15-interface1"))
        with self.inventory.open("a") as inventory:
            inventory.write("install: {kexec: /lab/kexec.tar}\n")


@pytest.mark.parametrize("addresses", [(IPV4, IPV6), (IPV6,)], ids=["both", "only-ipv6"])
def test_running_debian_is_installed_over_and_keeps_its_addresses(tmp_path, monkeypatch, addresses):
    assert (missing(qemu=True), bool(shutil.which("kexec"))) == ("", True)
    if IPV4 not in addresses:
        monkeypatch.setenv(WITHOUT_IPV4, "1")
    lab = RentedLab(tmp_path / "lab")
    try:
        lab.start(Setup(qemu=True))
        as_user = ("home/.ssh/id_ed25519", "cat /etc/os-release", "-o", "UserKnownHostsFile=home/.ssh/known_hosts")
        lab.wait_for(lambda: "ID=debian" in lab.ssh(addresses[0], *as_user).stdout, "the rescue system")
        options = ("--names", "web1", "--no-services", "--no-nix", "-y")
        assert lab.plasmatui("setup", "--machines", f"root@{addresses[0]}", *options) == 0
        inventory = load(lab.inventory)
        (interface,) = inventory.interfaces["web1"]
        assert [str(each.ip) for each in interface.addresses] == list(addresses)
        assert [str(each) for each in interface.gateways] == [GATEWAY, "fe80::1"][-len(addresses) :]

        assert lab.plasmatui("setup", "flake", "-y") == 0
        lab.point_flake_at_checkouts()
        lab.wait_for(lambda: lab.plasmatui("engine", "start") == 0, "the engine")  # slow beside an emulator
        assert lab.plasmatui("install", "--kexec", "web1", "--confirm", "web1") == 0
        new_key = ("-o", "UserKnownHostsFile=inventory.known_hosts", "-o", "HostKeyAlias=web1")
        for address in addresses:
            done = lab.ssh(address, inventory.ssh.key, "findmnt -no SOURCE /; readlink /run/current-system", *new_key)
            assert re.fullmatch(r"/dev/vdb3\n\S+-nixos-system-web1-\S+\n", done.stdout), done
    finally:
        lab.stop()
        print(lab.logs())  # noqa: T201 - shown if the test failed
