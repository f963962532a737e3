#!/bin/bash
# openzfs.sh DIR: Debian 13 with its kernel and OpenZFS, as DIR/root. The modules are compiled from zfs-dkms in a chroot,
# which takes 12 CPU minutes. Nothing is installed on this machine. Needs root, and a mount namespace of its own.
set -euo pipefail
umask 022
out=$1
root=$out/root

# shellcheck disable=SC2016
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
{ apt-config dump | grep -E '^Acquire::(https?::|Check-)' || true; echo 'Acquire::Retries "3";'; } >"$out/apt.conf"
packages=zfsutils-linux,kmod,linux-image-cloud-amd64,tiny-initramfs,linux-headers-cloud-amd64,make,gcc,libc6-dev,file
# zfs-dkms and zfs-zed are only unpacked, since installing either starts a slower build by DKMS.
# shellcheck disable=SC2016
mmdebstrap --variant=essential --skip=check/qemu --components=main,contrib --include="$packages" \
    --aptopt="$out/apt.conf" --aptopt='Acquire::Languages "none"' --dpkgopt=force-unsafe-io \
    --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/man/*' \
    --dpkgopt='path-exclude=/usr/share/locale/*' \
    --essential-hook='chroot "$1" dpkg-divert --local --rename /etc/kernel/postinst.d/tiny-initramfs' \
    --customize-hook='cd "$1/opt" && APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get download zfs-dkms zfs-zed' \
    trixie "$root" ${mirror:+"$mirror"}
rm "$out/apt.conf"
for package in "$root"/opt/*.deb; do
    dpkg-deb --fsys-tarfile "$package" | tar -x --keep-directory-symlink -C "$root"
done

mount -t proc proc "$root/proc"
mount --bind /dev "$root/dev"
env -i PATH=/usr/sbin:/usr/bin chroot "$root" bash -eu <<'END'
kernel=$(ls /usr/lib/modules)
modules=/usr/lib/modules/$kernel
# Debug information only costs time. KCFLAGS=-g0 would not do: pahole then fails, and configure with it.
sed -i /^CONFIG_DEBUG_INFO/d "$modules/build/include/config/auto.conf"
cd /usr/src/zfs-*
export KCFLAGS=-O1
./configure --quiet --with-config=kernel --with-linux="$modules/source" --with-linux-obj="$modules/build" </dev/null
make --silent -j"$(nproc)" </dev/null
install -D -m 644 -t "$modules/extra" module/{spl,zfs}.ko
depmod "$kernel"
END
umount "$root/proc" "$root/dev"
rm -rf "$root"/{opt/*,usr/src/*,usr/libexec/gcc,usr/lib/gcc,var/cache/*}
