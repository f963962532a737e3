# Part of toplevel.sh: what a system with the layout `zfs` has. The units stand in for those of NixOS's
# nixos/modules/tasks/filesystems/zfs.nix, and have their names and dependencies.
lines 'rpool/root / zfs x-initrd.mount,defaults 0 0' 'rpool/nix /nix zfs x-initrd.mount,defaults 0 0' \
    'rpool/var /var zfs x-initrd.mount,defaults 0 0' "$dataMounts" >etc/fstab
printf '/dev/disk/by-partlabel/disk-disk%s-ESP /%s vfat umask=0077,nofail,x-systemd.device-timeout=90 0 0\n' \
    0 boot 1 boot-1 >>etc/fstab

# depend UNIT.wants|UNIT.requires PATH
depend() { mkdir -p "$units/$1" && ln -s "$2" "$units/$1/"; }
depend multi-user.target.wants /usr/lib/systemd/system/zfs.target
for name in zfs-import.target zfs-mount.service zfs-zed.service; do
    depend zfs.target.wants "/usr/lib/systemd/system/$name"
done

# NixOS tries for a minute, and fails the unit if the pool or one of its keys is missing.
cat >etc/bin/import-pool <<'END'
#!/bin/sh -e
export PATH=/usr/bin:/usr/sbin
deadline=$(($(date +%s) + 60))
until zpool list "$1" >/dev/null 2>&1 || zpool import -d /dev/disk/by-id -N "$1"; do
    [ "$(date +%s)" -lt $deadline ] || exit 1
    sleep 5
done
zfs list -rHo name,keylocation,keystatus "$1" | awk '$2 != "none" && $3 == "unavailable" {print $1}' | xargs -rn1 zfs load-key
END
chmod +x etc/bin/import-pool
for pool in $dataPools; do
    name=zfs-import-$pool.service
    mounts=$(awk -v pool="$pool" 'index($1 "/", pool "/") == 1 {gsub("/", "-", $2); printf "%s.mount ", substr($2, 2)}' etc/fstab)
    lines '[Unit]' "Description=Import ZFS pool \"$pool\"" DefaultDependencies=no Conflicts=shutdown.target \
        "Before=shutdown.target zfs-import.target $mounts" '[Service]' Type=oneshot RemainAfterExit=yes \
        "ExecStart=/etc/static/bin/import-pool $pool" >"$units/$name"
    for each in zfs-import.target $mounts; do depend "$each.requires" "../$name"; done
done
for pool in rpool $dataPools; do
    lines '[Unit]' "Description=Sync ZFS pool \"$pool\"" DefaultDependencies=no Before=final.target '[Service]' \
        Type=oneshot RemainAfterExit=yes "ExecStart=/usr/sbin/zfs set nixos:shutdown-time=now $pool" \
        >"$units/zfs-sync-$pool.service"
    depend shutdown.target.wants "../zfs-sync-$pool.service"
done
