#!/bin/bash
# build.sh DIR: Debian 13's NetworkManager with its libraries, as files below DIR/additions. Needs root.
set -euo pipefail
umask 022
out=$1
root=$out/root
own=$out/additions/opt/network-manager

# shellcheck disable=SC2016
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
{ apt-config dump | grep -E '^Acquire::(https?::|Check-)' || true; echo 'Acquire::Retries "3";'; } >"$out/apt.conf"
mmdebstrap --variant=extract --skip=check/qemu --include=network-manager --aptopt="$out/apt.conf" \
    --aptopt='Acquire::Languages "none"' trixie "$root" ${mirror:+"$mirror"}

libraries=$root/usr/lib/x86_64-linux-gnu
mkdir -p "$own" "$out/additions/etc/dbus-1/system.d"
cp "$root/usr/sbin/NetworkManager" "$own"
"$libraries/ld-linux-x86-64.so.2" --library-path "$libraries" --list "$root/usr/sbin/NetworkManager" |
    awk '$2 == "=>" && $1 !~ /^(\/|lib[cm]\.so)/ {print $3}' | xargs cp -L -t "$own"
cp "$root/usr/share/dbus-1/system.d/org.freedesktop.NetworkManager.conf" "$out/additions/etc/dbus-1/system.d"
rm -r "$root" "$out/apt.conf"
