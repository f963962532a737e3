#!/bin/bash
# images.sh DIR OPENZFS NODE: the lab's guests with ZFS, from the directories of openzfs.sh and node/build.sh. Needs root.
#   DIR/zfs.cpio   ZFS's programs and units and the kernel's modules, to be appended to another guest's initrd
#   the rest       as in NODE, with these files and with the kernel that they were compiled for
set -euo pipefail
umask 022
here=$(cd "$(dirname "$0")" && pwd)
out=$1 openzfs=$2/root node=$3/root
kernel=$(ls "$openzfs/usr/lib/modules")
cp "$openzfs/boot/vmlinuz-$kernel" "$out/bzImage"

mkdir -p "$out/zfs/etc/zfs/zed.d"
cd "$openzfs"
programs=(usr/sbin/{fsck.zfs,mount.zfs,zdb,zed,zfs,zpool})
# Each guest keeps its own C library, whose parts must be of one version.
mapfile -t libraries < <(chroot . ldd "${programs[@]:1}" | grep -oP '=> /\K\S+' | grep -vE '/lib(c|m|resolv)\.so' | sort -u)
cp -L --parents -t "$out/zfs" "${programs[@]}" "${libraries[@]/#/usr/}"
# Like NixOS, it has no unit that imports every pool.
cp -a --parents -t "$out/zfs" usr/lib/modules usr/lib/systemd/system/zfs{.target,-import.target,-mount.service,-zed.service}
cd "$out/zfs"
find . | cpio -o -H newc --quiet >"$out/zfs.cpio"

cp -a "$node" "$out/root"
cd "$out/root"
rm -r usr/lib/modules
cp -a --remove-destination "$out/zfs/." .
rm -r "$out/zfs"
sed -i 's/-y vd\*/& -y sd*/' etc/systemd/system/systemd-udev-trigger.service.d/lab.conf
mksquashfs . "$out/base.squashfs" -comp lz4 -quiet -no-progress

initrd=$out/stage1
mkdir -p "$initrd"/{bin,modules}
cp usr/bin/busybox "$initrd/bin/"
install -m 755 "$here/stage1" "$initrd/init"
index=10
for module in $(chroot . modprobe -S "$kernel" -aD virtio_pci virtio_blk virtio_net virtio_scsi sd_mod loop squashfs ext4 \
    efivarfs vfat nls_cp437 nls_ascii | awk '$1 == "insmod" && !seen[$2]++ {print $2}'); do
    index=$((index + 1))
    xz -dc ".$module" >"$initrd/modules/$index.ko"
done
cd "$initrd"
find . | cpio -o -H newc --quiet >"$out/initrd"
ln "$out/base.squashfs" .
find . | cpio -o -H newc --quiet >"$out/netboot-initrd"
rm -r "$initrd"
