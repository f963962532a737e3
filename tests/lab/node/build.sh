#!/bin/bash
# build.sh DIR: Debian 13 for the lab's node. Needs root.
#   DIR/root             the tree           DIR/bzImage, DIR/initrd   what a system on a disk boots
#   DIR/base.squashfs    the tree, packed   DIR/netboot-initrd        the initrd with the packed tree in it
set -euo pipefail
umask 022
here=$(cd "$(dirname "$0")" && pwd)
out=$1
root=$out/root

# Packages come from where this machine's apt takes Debian, and by its settings. Without one, mmdebstrap chooses.
# shellcheck disable=SC2016
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
{ apt-config dump | grep -E '^Acquire::(https?::|Check-)' || true; echo 'Acquire::Retries "3";'; } >"$out/apt.conf"

packages=systemd,systemd-sysv,udev,dbus,login,kmod,procps,iproute2,nftables,openssh-server,curl,nix-bin
packages+=,etcd-server,etcd-client,busybox-static,cpio,zstd,fdisk,dosfstools,e2fsprogs
packages+=,systemd-boot-efi,systemd-boot-tools,grub-efi-amd64-bin,grub-pc-bin,grub2-common,linux-image-cloud-amd64
# What disko and the step that sets the boot order use in the installer.
packages+=,efibootmgr,gdisk,jq,parted
# The kernel's package needs a maker of initrds. The smallest is installed, and kept from running.
packages+=,tiny-initramfs
# shellcheck disable=SC2016
mmdebstrap --variant=essential --skip=check/qemu --include="$packages" \
    --aptopt="$out/apt.conf" --aptopt='Acquire::Languages "none"' --dpkgopt=force-unsafe-io \
    --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/man/*' \
    --dpkgopt='path-exclude=/usr/share/locale/*' \
    --essential-hook='chroot "$1" dpkg-divert --local --rename /etc/kernel/postinst.d/tiny-initramfs' \
    trixie "$root" ${mirror:+"$mirror"}
kernel=$(ls "$root/usr/lib/modules")
mv "$root/boot/vmlinuz-$kernel" "$out/bzImage"
cd "$root"
rm -rf "$out/apt.conf" boot/* etc/apt var/cache/* var/lib/{apt,dpkg} usr/lib/udev/hwdb* usr/lib/*/{gconv,perl} \
    usr/share/perl* usr/lib/grub/*/monolithic

# As on NixOS, units, settings and NixOS's programs come from /etc/static, which an activation points at the system.
mkdir -p usr/local/lib/systemd etc/{nix,nixos,ssh/authorized_keys.d}
ln -sfn /etc/static/systemd/system usr/local/lib/systemd/system
for file in os-release hostname fstab ssh/sshd_config systemd/network/10-lab.network; do
    ln -sfn "/etc/static/$file" "etc/$file"
done
for program in nixos-{generate-config,install,rebuild,version}; do
    ln -s "/etc/static/bin/$program" usr/bin/
done
rm -rf etc/ssh/ssh_host_* etc/systemd/system/{multi-user.target.wants,timers.target.wants,ssh*,etcd*} \
    usr/lib/systemd/system/{ssh*,etcd*} etc/init.d/* var/lib/etcd/*
chroot . systemctl -q enable systemd-networkd.service
printf '%s\n' 'build-users-group =' 'sandbox = false' 'substituters =' 'experimental-features = nix-command flakes' \
    >etc/nix/nix.conf
echo 0123456789abcdef0123456789abcdef >etc/machine-id
echo '127.0.0.1 localhost' >etc/hosts
: >etc/resolv.conf

# An emulated processor is slow: nothing runs at boot or at login that the node does not need.
find usr/lib/systemd/system-generators -type f ! -name '*fstab*' ! -name '*getty*' ! -name '*debug*' -delete
find usr/lib/udev/rules.d -type f ! -name 60-persistent-storage.rules ! -name 60-block.rules \
    ! -name 99-systemd.rules ! -name '80-net-*' -delete
for unit in {ldconfig,getty@tty1,getty-static,modprobe@,kmod-static-nodes}.service systemd-hostnamed.socket \
    systemd-{hwdb-update,journal-catalog-update,journal-flush,firstboot,hostnamed,sysusers,binfmt,pstore}.service \
    systemd-{modules-load,network-generator,sysctl,random-seed,boot-random-seed,update-done,remount-fs}.service \
    systemd-{tmpfiles-setup-dev,tmpfiles-setup-dev-early,udev-load-credentials,networkd-persistent-storage}.service \
    {dev-hugepages,dev-mqueue,sys-kernel-{debug,tracing,config},sys-fs-fuse-connections,run-lock,tmp}.mount; do
    ln -sfn /dev/null "etc/systemd/system/$unit"
done
mkdir etc/systemd/system/systemd-udev-trigger.service.d
printf '%s\n' '[Service]' ExecStart= 'ExecStart=udevadm trigger -c add -y vd* -y eth* -y ttyS0 -y ttyS1' \
    >etc/systemd/system/systemd-udev-trigger.service.d/lab.conf
sed -i /pam_motd/d etc/pam.d/sshd

initrd=$out/stage1
mkdir -p "$initrd"/{bin,modules}
cp usr/bin/busybox "$initrd/bin/"
install -m 755 "$here/stage1" "$initrd/init"
index=10
for module in $(chroot . modprobe -S "$kernel" -aD virtio_pci virtio_blk virtio_net loop squashfs ext4 efivarfs vfat \
    nls_cp437 nls_ascii | awk '$1 == "insmod" && !seen[$2]++ {print $2}'); do
    index=$((index + 1))
    xz -dc ".$module" >"$initrd/modules/$index.ko"
done
mksquashfs . "$out/base.squashfs" -comp lz4 -quiet -no-progress
cd "$initrd"
find . | cpio -o -H newc --quiet >"$out/initrd"
ln "$out/base.squashfs" .
find . | cpio -o -H newc --quiet >"$out/netboot-initrd"
rm -r "$initrd"
