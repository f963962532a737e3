#!/bin/bash
# Runs in the guest: copy its Debian to /mnt, and make an initrd. As in NixOS (tasks/swraid.nix), that has systemd, and
# nothing for md but mdadm's own rules and units.
set -eu
cp -a /{bin,etc,lib,lib64,root,sbin,usr,var,vmlinuz.real,host_key,authorized_keys} /mnt
mkdir -p /mnt/{dev,proc,run,sys,tmp,nix/store,nix/var/nix/profiles} /tmp/initrd/{etc,usr/lib64}
touch /mnt/etc/NIXOS /mnt/usr/lib/clock-epoch
systemd-id128 new >/mnt/etc/machine-id
rm -rf /mnt/etc/systemd/system/* /mnt/etc/rc?.d
cat >/mnt/etc/systemd/system/lab.service <<'END'
[Service]
RuntimeDirectory=sshd
ExecStart=/usr/sbin/sshd -D -f /dev/null -h /host_key -o AuthorizedKeysFile=/authorized_keys -o StrictModes=no -o UsePAM=yes
ExecStartPost=sh -c 'until ip address | grep -q 10.0.2.15; do sleep 2; done; sleep 3; echo guest is up >/dev/console'
TimeoutStartSec=infinity
[Unit]
After=systemd-user-sessions.service
END
systemctl --root /mnt add-wants multi-user.target lab.service systemd-networkd.service

cd /tmp/initrd
programs=(/usr/lib/systemd/systemd{,-executor,-udevd,-journald} /usr/lib/systemd/system-generators/systemd-fstab-generator
    /usr/lib/systemd/systemd-sysroot-fstab-check /usr/bin/{mount,systemctl,udevadm,sh} /usr/sbin/{mdadm,modprobe}
    /usr/lib/*/libkmod.so.2 /usr/lib/*/liblzma.so.5)
cp -a /{bin,lib,lib64,sbin} .
cp -a --parents /usr/lib/{systemd/system,udev/rules.d,modules/*/modules.*} /etc/{passwd,group} .
{
    printf '%s\n' "${programs[@]}"
    ldd "${programs[@]}" | grep -o '/[^ ]* ('
    modprobe -aD virtio_pci virtio_blk raid1 ext4 | grep -o '/[^ ]*'
} | sed 's/ ($//; s|^/lib|/usr/lib|' | sort -u | xargs cp -L --parents -t .
cp /etc/os-release etc/initrd-release
ln -s usr/lib/systemd/systemd init
find . | cpio -o -H newc --quiet >/mnt/nix/store/initrd
