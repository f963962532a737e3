"""A generated node on the guest's Debian. Its fstab, network units, users and GRUB settings are evaluated with a whole
nixpkgs, and NixOS's own scripts apply them. `activate` and `switch-to-configuration` are stand-ins that call those."""

import os
import re
import shlex
from pathlib import Path

from tests.lab.disko.guest import ARGUMENTS, host_id_file

PROFILE = "/nix/var/nix/profiles/system"
READ = """let
  # Nothing is built, so these two files appear in their scripts as text.
  inline = _: pkgs: { writeText = name: text:
    if name == "grub-config.xml" || name == "users-groups.json" then "<<<${text}>>>" else pkgs.writeText name text; };
  c = (rendered.node07.extendModules { modules = [ {
    nixpkgs.overlays = [ inline ];
    boot.loader = { timeout = 0; grub = { splashImage = null; font = null; }; };
  } ]; }).config;
in {
  fstab = c.environment.etc.fstab.text;
  root = c.fileSystems."/".device;
  rootType = c.fileSystems."/".fsType;
  networks = builtins.mapAttrs (_: unit: unit.text) c.systemd.network.units;
  service = c.systemd.units."new-card.service".text or "";
  script = c.systemd.services.new-card.script or "";
  grub = c.system.build.installBootLoader.text;
  users = c.system.activationScripts.users.text;
  hostId = c.networking.hostId;
  importUnit = c.boot.initrd.systemd.units."zfs-import-rpool.service".text or "";
  importScript = c.boot.initrd.systemd.services.zfs-import-rpool.script or "";
  before = map (name: c.system.activationScripts.${name}) c.system.activationScripts.users.deps;
}"""


def source(path):
    text = (Path(os.environ["PLASMATUI_NIXPKGS"]) / path).read_text()
    for old, new in {"@utillinux@/bin": "/usr/sbin", "@runtimeShell@": "/bin/bash", "@path@": "/usr/sbin"}.items():
        text = text.replace(old, new)
    return text.replace("@distroName@", "NixOS").replace("@btrfsprogs@", "/usr")


async def put(guest, files):
    for path, text in files.items():
        await guest.shell(f"printf %s {shlex.quote(text)} | install -D /dev/fd/0 {path}")


async def add_nixos_enter(guest):
    await put(guest, {"/usr/bin/nixos-enter": source("pkgs/by-name/ni/nixos-enter/nixos-enter.sh")})


def on_debian(text):
    return re.sub(r"/nix/store/\w{32}-[\w.+-]+", "/usr", text).replace("/run/current-system/sw", "/usr")


async def add_zfs_to_initrd(guest, found):
    """Give the initrd of install.sh ZFS, the node's host id, and NixOS's own unit that imports the pool."""
    tree, units = "/tmp/zfs-initrd", "etc/systemd/system"
    unit = re.sub(r"(?m)^ExecStart=.*", "ExecStart=bash -e /import-rpool", found["importUnit"])
    files = {f"{units}/zfs-import-rpool.service": on_debian(unit), "import-rpool": on_debian(found["importScript"])}
    await put(guest, {f"{tree}/{path}": text for path, text in files.items()})
    host_id = "".join(f"\\x{byte:02x}" for byte in host_id_file(found["hostId"]))
    await guest.shell(f"""set -e; cd {tree}
        printf '{host_id}' | tee etc/hostid >/mnt/etc/hostid
        mkdir {units}/sysroot.mount.requires; ln -s ../zfs-import-rpool.service {units}/sysroot.mount.requires/
        programs=$(echo /usr/sbin/{{zfs,zpool,mount.zfs}} /usr/bin/{{awk,bash,cat,seq,sleep}})
        needed=$(ldd $programs | grep -o '/[^ ]* (' | tr -d '('; modprobe -D zfs | grep -o '/[^ ]*')
        printf '%s\\n' $programs $needed | sed 's|^/lib|/usr/lib|' | sort -u | xargs cp -L --parents -t .
        find . | cpio -o -H newc --quiet >>/mnt/nix/store/initrd""")


def inlined(script):
    return re.findall(r"(?s)<<<(.*?)>>>", on_debian(script))


async def add_generation(guest, found, number, root=""):
    """Write what `READ` has found as a system, and make it the profile's."""
    top = f"/nix/store/system-{number}"
    service = re.sub(r"(?m)^ExecStart=.*", f"ExecStart=bash -e {top}/new-card", found["service"])
    files = {
        "etc/fstab": found["fstab"],
        "etc/systemd/system/new-card.service": re.sub(r"(?m)^Environment=.*", "", service),
        **{f"etc/systemd/network/{name}": text for name, text in found["networks"].items()},
        **{f"grub-{index}.xml": text for index, text in enumerate(inlined(found["grub"]))},
        "new-card": found["script"],
        "users.json": inlined(found["users"])[0],
        "users.pl": source("nixos/modules/config/update-users-groups.pl"),
        "grub.pl": source("nixos/modules/system/boot/loader/grub/install-grub.pl"),
        "kernel-params": f"{ARGUMENTS} root={found['root']} rootfstype={found['rootType']} rw",
        "nixos-version": "lab",
        "init": "#!/bin/sh\nexec /usr/lib/systemd/systemd",
        "activate": f"""#!/bin/bash -e
            cp -r --no-preserve=mode {top}/etc /
            ln -sf ../new-card.service /etc/systemd/system/multi-user.target.wants/
            {on_debian("".join(found["before"]))}
            perl {top}/users.pl {top}/users.json""",
        "bin/switch-to-configuration": f"""#!/bin/bash -e
            for each in {top}/grub-*.xml; do perl {top}/grub.pl $each {top}; done""",
    }
    await put(guest, {f"{root}{top}/{path}": text for path, text in files.items()})
    await guest.shell(f"""set -e; cd {root}{top}
        cp {root}/vmlinuz.real kernel; ln -s ../initrd initrd; ln -s /usr sw
        ln -s {top} {root}{PROFILE}-{number}-link; ln -sfn system-{number}-link {root}{PROFILE}""")
