#!/bin/bash
# luks-initrd.sh DIR: an initrd like that of NixOS since 26.05, made of Debian 13's programs. Needs root,
# and in LAB_NODE the directory of build.sh.
#   DIR/initrd   systemd, udev, systemd-networkd, systemd-cryptsetup and sshd, without settings and keys
#   DIR/tree     its files; the node's own Debian has no programs for a TPM
set -euo pipefail
umask 022
out=$1
root=$out/root
tree=$out/tree
node=$LAB_NODE/root

# shellcheck disable=SC2016
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
{ apt-config dump | grep -E '^Acquire::(https?::|Check-)' || true; echo 'Acquire::Retries "3";'; } >"$out/apt.conf"
mmdebstrap --variant=essential --skip=check/qemu --aptopt="$out/apt.conf" --aptopt='Acquire::Languages "none"' \
    --include=systemd,udev,systemd-cryptsetup,dmsetup,openssh-server,tpm2-tools --dpkgopt=force-unsafe-io \
    trixie "$root" ${mirror:+"$mirror"}
rm "$out/apt.conf"

# Like NixOS's, it has bash, coreutils and systemd's programs, and neither grep nor sed.
cd "$root"
programs=(
    usr/bin/{bash,cat,chmod,env,mkdir,mount,sleep,systemctl,systemd-cryptsetup,udevadm} usr/sbin/{dmsetup,sshd}
    usr/lib/openssh/sshd-{auth,session} usr/lib/x86_64-linux-gnu/lib{cryptsetup.so.12,gcc_s.so.1}
    usr/lib/systemd/systemd{,-executor,-journald,-networkd,-reply-password,-sysroot-fstab-check,-udevd}
    usr/bin/systemd-{cryptenroll,tty-ask-password-agent} usr/bin/tpm2_pcrextend
    usr/lib/x86_64-linux-gnu/{libtss2-{esys,mu,rc,tcti-device}.so.0,cryptsetup/libcryptsetup-token-systemd-tpm2.so}
    usr/lib/systemd/system-generators/systemd-{cryptsetup,fstab}-generator
)
units=(
    {basic,cryptsetup,cryptsetup-pre,local-fs,local-fs-pre,network,paths,shutdown,slices,sockets,swap}.target
    {sysinit,timers,umount,emergency,blockdev@}.target initrd{,-fs,-root-device,-root-fs,-switch-root,-usr-fs}.target
    initrd-{cleanup,parse-etc,switch-root,udevadm-cleanup-db}.service systemd-ask-password-console.{path,service}
    systemd-{journald,networkd,udev-trigger,udevd}.service systemd-{journald,udevd-control,udevd-kernel}.socket
)
rules=({55-dm,60-persistent-storage,60-persistent-storage-dm,95-dm-notify,99-systemd}.rules)
mkdir -p "$tree"/{dev,proc,sys,run,tmp,root,sysroot,modules,usr/{bin,sbin,lib,lib64}}
for link in bin sbin lib lib64; do ln -s "usr/$link" "$tree/$link"; done
# shellcheck disable=SC2046
cp -L --parents -t "$tree" "${programs[@]}" "${units[@]/#/usr/lib/systemd/system/}" "${rules[@]/#/usr/lib/udev/rules.d/}" \
    etc/{passwd,group} $(chroot . ldd "${programs[@]/#//}" | grep -oP '\s/\K\S+(?= \(0x)' | sort -u)
cp "$node/usr/bin/busybox" "$tree/usr/bin/"
ln -s bash "$tree/usr/bin/sh"
ln -s ../lib/systemd/systemd-reply-password "$tree/usr/bin/"

kernel=$(ls "$node/usr/lib/modules")
index=10
for module in $(chroot "$node" modprobe -S "$kernel" -aD virtio_pci virtio_blk virtio_net loop squashfs ext4 efivarfs vfat \
    nls_cp437 nls_ascii dm_crypt xts | awk '$1 == "insmod" && !seen[$2]++ {print $2}'); do
    index=$((index + 1))
    xz -dc "$node$module" >"$tree/modules/$index.ko"
done

cd "$tree"
printf '%s\n' '#!/bin/busybox sh' 'for module in /modules/*.ko; do /bin/busybox insmod "$module"; done' \
    'exec /usr/lib/systemd/systemd' >init
chmod +x init
printf '%s\n' ID=nixos 'PRETTY_NAME="NixOS 25.11 (Xantusia) (Initrd)"' | tee etc/os-release >etc/initrd-release
echo 'root:*:1::::::' >etc/shadow
system=usr/lib/systemd/system
ln -s initrd.target $system/default.target
printf '%s\n' '[Unit]' DefaultDependencies=no Before=shutdown.target Conflicts=shutdown.target After=network.target \
    'Description=SSH Daemon' '[Service]' KillMode=process Restart=on-failure RuntimeDirectory=sshd \
    'ExecStart=/usr/sbin/sshd -D -f /etc/ssh/sshd_config' >$system/sshd.service
# The lab's root file system has Debian's /usr in an image.
printf '%s\n' '[Unit]' DefaultDependencies=no RequiresMountsFor=/sysroot Before=initrd-root-fs.target '[Service]' \
    Type=oneshot RemainAfterExit=yes 'ExecStart=mkdir /base' 'ExecStart=mount -o loop,ro /sysroot/base.squashfs /base' \
    'ExecStart=mount --bind /base/usr /sysroot/usr' >$system/usr.service
mkdir $system/{initrd,sysinit}.target.wants
ln -s -t $system/initrd.target.wants ../{sshd,systemd-networkd,usr}.service
ln -s -t $system/sysinit.target.wants ../cryptsetup.target ../systemd-ask-password-console.path \
    ../systemd-{journald,udev-trigger,udevd}.service
find . | cpio -o -H newc --quiet >"$out/initrd"
rm -r "$root"
