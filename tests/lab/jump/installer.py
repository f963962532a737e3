"""A stand-in for a release of nix-community/nixos-images: the lab's installer under the names of the real files.

The release is nixpkgs' plain netboot-minimal.nix (nixos-images, build-images.sh), and the stand-in does only what that
does. `tests/lab/test_whole_nixpkgs.py` asserts each point on the evaluated system. It has systemd in its initrd, names
no console, takes root's key only from a credential, asks for an address on every card, and prints no host key. Its
systemd and sshd are Debian's. Runs inside the lab, in its directory.
"""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

from tests.lab.node.debian import HERE as NODE
from tests.lab.node.disk import run

SYSTEM = "x86_64-linux"
_RELEASE = "https://releases.invalid/nixos"

KEY_RULES = """\
'd-' '/root' ':700' 'root' ':root' '-'
'd-' '/root/.ssh' ':700' 'root' ':root' '-'
'f^' '/root/.ssh/authorized_keys' ':600' 'root' ':root' '-' ssh.authorized_keys.root
"""
"""For systemd-tmpfiles: `ssh-root-provision` of nixos/modules/services/networking/ssh/sshd.nix."""

GREETING = 'The "nixos" and "root" accounts have empty passwords.'
"""Above the login prompt: nixos/modules/profiles/installation-device.nix."""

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

# The lab's first stage has put the root together in /new. systemd takes over from it as the initrd's process 1, and
# imports the credentials there.
_START_SYSTEMD = """\
cp -a /additions/. /new/
ln -s /dev/null /new/etc/systemd/system/ssh-fingerprints.service
ln -s /dev/null /new/etc/tmpfiles.d/provision.conf
mkdir /first
mount -t tmpfs -o mode=755 tmpfs /first
cd /first
mkdir -p usr proc sys dev run sysroot
cp -a /base/bin /base/sbin /base/lib /base/lib64 /initrd/. .
echo "$init" >closure
mount --bind /base/usr usr
mount --move /new sysroot
exec /bin/busybox switch_root /first /usr/lib/systemd/systemd
"""
# As initrd-nixos-activation and initrd-switch-root of nixos/modules/system/boot/systemd/initrd.nix.
_ACTIVATION = """\
[Unit]
Description=NixOS Activation
DefaultDependencies=no
[Service]
Type=oneshot
ExecStart=:/bin/sh -ec 'read init </closure; mount --rbind /run /sysroot/run; chroot /sysroot ${init%%/*}/activate'
ExecStart=systemctl --no-block switch-root /sysroot ""
"""
_FILES = {
    "initrd/etc/initrd-release": "ID=nixos\n",
    "initrd/etc/systemd/system/initrd.target": "[Unit]\nWants=activation.service\n",
    "initrd/etc/systemd/system/activation.service": _ACTIVATION,
    "additions/etc/issue": f"\n<<< Welcome to NixOS (\\m) - \\l >>>\n{GREETING}\n\n",
    "additions/etc/systemd/network/05-every-card.network": _NETWORK,
    "additions/etc/tmpfiles.d/ssh-root-provision.conf": KEY_RULES,
}


def publish(release: Path) -> None:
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
        subprocess.run("find . | cpio -o -H newc --quiet", shell=True, cwd=_additions(), stdout=initrd, check=True)
    script = Path("/lab/netbootIpxeScript/netboot.ipxe").read_text().replace(" console=ttyS0,115200n8", "")
    script = script.replace("kernel bzImage", f"kernel {_RELEASE}/bzImage-{SYSTEM}")
    script = script.replace("initrd initrd", f"initrd {_RELEASE}/initrd-{SYSTEM}")
    (release / f"netboot-{SYSTEM}.ipxe").write_text(script.replace("initrd=initrd", f"initrd=initrd-{SYSTEM}"))


def _additions() -> Path:
    top = Path("/lab/initrd")
    for name, text in _FILES.items():
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_text(text)
    *stage_1, _ = (line for line in (NODE / "stage1").read_text().splitlines(keepends=True) if "Stage 1" not in line)
    (top / "init").write_text("".join((*stage_1, _START_SYSTEMD)))
    (top / "init").chmod(0o755)
    return top
