#!/bin/bash
# build.sh DIR: Debian 13 with the disk tools of NixOS's installer, as DIR/bzImage and DIR/initrd. Needs root.
set -euo pipefail
umask 022
out=$1

# shellcheck disable=SC2016
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
apt-config dump | grep -E '^Acquire::(https?::|Check-)' >"$out/apt.conf" || true
packages=udev,kmod,mount,iproute2,openssh-server,jq,gdisk,parted,lvm2,mdadm,cryptsetup-bin,zfs-fuse
packages+=,dosfstools,e2fsprogs,xfsprogs,btrfs-progs,smartmontools,linux-image-cloud-amd64,tiny-initramfs
# The rest makes a system that boots from a disk, with NixOS's own scripts for GRUB and for users.
packages+=,systemd,systemd-sysv,login,fdisk,grub2-common,grub-pc-bin,grub-efi-amd64-bin,cpio
packages+=,libxml-libxml-perl,libfile-slurp-perl,libfile-copy-recursive-perl,libjson-perl,liblist-compare-perl
# shellcheck disable=SC2016
mmdebstrap --variant=essential --skip=check/qemu --include="$packages" \
    --aptopt="$out/apt.conf" --aptopt='Acquire::Languages "none"' --dpkgopt=force-unsafe-io \
    --essential-hook='chroot "$1" dpkg-divert --local --rename /etc/kernel/postinst.d/tiny-initramfs' \
    trixie "$out/root" ${mirror:+"$mirror"}
cd "$out/root"
mv boot/vmlinuz-* vmlinuz.real && cp vmlinuz.real "$out/bzImage"
rm -rf boot/* etc/apt var/cache/* var/lib/{apt,dpkg} usr/lib/udev/hwdb* usr/lib/*/gconv usr/share/{doc,man,locale}
find . | cpio -o -H newc --quiet >"$out/initrd"
rm -r "$out/root" "$out/apt.conf"
