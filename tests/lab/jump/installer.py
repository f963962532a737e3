"""A stand-in for a release of nix-community/nixos-images: the lab's installer under the names of the real files.

Like the real one, it knows no key of the user, takes `ssh/authorized_keys` from its initrd, asks for an address on
every card, and prints no host key. Its systemd and sshd are Debian's. Runs inside the lab, in its directory.
"""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

from tests.lab.node.debian import HERE as NODE
from tests.lab.node.disk import run

SYSTEM = "x86_64-linux"
_RELEASE = "https://releases.invalid/nixos"
_GENERATOR = "usr/lib/systemd/system-generators/systemd-debug-generator"
"""NixOS has it, and the node's Debian leaves it out."""

_BEFORE_STAGE_2 = """\
cp -a /additions/. /new/
ln -s /dev/null /new/etc/systemd/system/ssh-fingerprints.service
mkdir -m 700 /new/root/.ssh
[ ! -f /ssh/authorized_keys ] || cp /ssh/authorized_keys /new/root/.ssh/
"""
_NETWORK = """\
[Match]
Type=ether
[Network]
DHCP=ipv4
IPv6AcceptRA=no
LinkLocalAddressing=no
[DHCPv4]
ClientIdentifier=mac
"""


def publish(release: Path, jump_host: Path) -> None:
    shutil.copytree(NODE / "flake", "flake")
    Path("flake/authorized_keys").touch()
    Path("flake/settings.json").write_text("{}")
    parts = ("kernel", "netbootRamdisk", "netbootIpxeScript")
    for part in parts:
        run(
            "nix",
            "build",
            "-o",
            f"/lab/{part}",
            f"./flake#nixosConfigurations.netboot-control.config.system.build.{part}",
        )
    release.mkdir(parents=True, exist_ok=True)
    shutil.copyfile("/lab/kernel/bzImage", release / f"bzImage-{SYSTEM}")
    shutil.copyfile("/lab/netbootRamdisk/initrd", release / f"initrd-{SYSTEM}")
    with (release / f"initrd-{SYSTEM}").open("ab") as initrd:
        subprocess.run(
            "find . | cpio -o -H newc --quiet", shell=True, cwd=_additions(jump_host), stdout=initrd, check=True
        )
    script = Path("/lab/netbootIpxeScript/netboot.ipxe").read_text()
    script = script.replace("kernel bzImage", f"kernel {_RELEASE}/bzImage-{SYSTEM}")
    script = script.replace("initrd initrd", f"initrd {_RELEASE}/initrd-{SYSTEM}")
    (release / f"netboot-{SYSTEM}.ipxe").write_text(script.replace("initrd=initrd", f"initrd=initrd-{SYSTEM}"))


def _additions(jump_host: Path) -> Path:
    top = Path("/lab/initrd")
    systemd = top / "additions/etc/systemd"
    for name in ("system-generators", "network"):
        (systemd / name).mkdir(parents=True)
    shutil.copy(jump_host / _GENERATOR, systemd / "system-generators")
    (systemd / "network/05-every-card.network").write_text(_NETWORK)
    *stage_1, switch_root = (NODE / "stage1").read_text().splitlines(keepends=True)
    (top / "init").write_text("".join((*stage_1, _BEFORE_STAGE_2, switch_root)))
    (top / "init").chmod(0o755)
    return top
