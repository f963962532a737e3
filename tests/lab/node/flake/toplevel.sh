# Builds one system. Its settings are variables; see flake.nix.
set -e
PATH=/usr/bin:/bin
units=$out/etc/systemd/system
mkdir -p "$out"/bin "$out"/sw "$out"/www "$out"/etc/bin "$out"/etc/ssh "$out"/etc/systemd/network \
    "$units"/multi-user.target.wants
cd "$out"

# /usr/local/bin, which is empty, stands for the profiles in which a user installs more.
if [ -z "$inPath" ]; then
    ln -s /usr/bin sw/bin
else
    mkdir sw/bin
    set -f
    for name in $inPath; do
        if [ -e "$debian/root/usr/sbin/$name" ] || [ -L "$debian/root/usr/sbin/$name" ]; then from=sbin; else from=bin; fi
        echo "/usr/$from/$name"
    done | sort -u | xargs ln -s -t sw/bin
    set +f
fi
[ -z "$zfs" ] || ln -s /usr/sbin/zdb /usr/sbin/zfs /usr/sbin/zpool sw/bin/
[ -z "$special" ] || { mkdir specialisation && ln -s "$special" "specialisation/$specialisation"; }
ln -s /usr/lib/modules kernel-modules
echo "25.11.$version" >nixos-version
printf x86_64-linux >system
echo "$params" >kernel-params
for program in "$programs"/*; do
    case ${program##*/} in nixos-*) to=etc/bin ;; *) to=bin ;; esac
    sed -e "s|@out@|$out|; s|@loader@|$loader|; s|@limit@|$entryLimit|" \
        -e "s|@biosDisks@|$biosDisks|; s|@mirrorDisks@|$mirrorDisks|" "$program" >"$to/${program##*/}"
done

# /var/log/activations is for the tests: it shows which systems the node has tried.
cat >activate <<END
#!/bin/sh
export PATH=/usr/bin:/usr/sbin
echo "setting up /etc..."
sleep $activationSeconds
ln -sfn $out/etc /etc/static
cp $out/etc/ssh/keys /etc/ssh/authorized_keys.d/root
ln -sfn $out /run/current-system
${inPath:+grep -qs ^PATH= /etc/environment || echo PATH=/usr/local/bin:/run/current-system/sw/bin >>/etc/environment}
mkdir -p /nix/var/nix/gcroots
ln -sf /run/current-system /run/booted-system /nix/var/nix/gcroots/
echo 25.11.$version >>/var/log/activations
sync /var/log/activations
END
cat >init <<END
#!/bin/sh
export PATH=/usr/bin:/usr/sbin
printf '\n<<< NixOS Stage 2 >>>\n\n'
[ -n "\$container" ] || mount -t tmpfs -o mode=755 tmpfs /run
echo "running activation script..."
$out/activate
ln -s $out /run/booted-system
echo "starting systemd..."
exec /usr/lib/systemd/systemd
END
chmod +x bin/* etc/bin/* activate init

lines() { printf '%s\n' "$@"; }
unit() {
    name=$1.service
    shift
    lines '[Unit]' After=network.target "$@" >"$units/$name"
    ln -s "../$name" "$units/multi-user.target.wants/"
}

lines ID=nixos NAME=NixOS 'VERSION_ID="25.11"' "BUILD_ID=\"25.11.$version\"" 'PRETTY_NAME="NixOS 25.11 (Xantusia)"' \
    >etc/os-release
echo "$host" >etc/hostname
echo "$keys" >etc/ssh/keys
lines '[Match]' Type=ether '[Link]' MACAddress=52:54:00:00:00:01 '[DHCPv4]' ClientIdentifier=mac \
    '[Network]' IPv6AcceptRA=no LinkLocalAddressing=no "$network" >etc/systemd/network/10-lab.network
[ -z "$networkUnit" ] || echo "$networkUnit" >etc/systemd/network/10-lab.network
key=/etc/ssh/ssh_host_ed25519_key
# OpenSSH's first choice, sntrup761, takes each side a quarter of a second for a login, and an emulated one many more.
lines "Port $sshPort" "HostKey $key" 'PasswordAuthentication no' 'UsePAM yes' 'Subsystem sftp internal-sftp' \
    'KexAlgorithms curve25519-sha256' \
    'AuthorizedKeysFile %h/.ssh/authorized_keys /etc/ssh/authorized_keys.d/%u' >etc/ssh/sshd_config
unit sshd 'Description=SSH Daemon' "X-Restart-Triggers=$sshPort $version" '[Service]' KillMode=process Restart=always \
    "ExecStartPre=/bin/sh -c 'mkdir -p /run/sshd; test -s $key || ssh-keygen -q -t ed25519 -N \"\" -f $key'" \
    'ExecStart=/usr/sbin/sshd -D'

if [ -n "$installer" ]; then
    echo VARIANT_ID=installer >>etc/os-release
    : >etc/fstab
    unit ssh-fingerprints After=sshd.service 'Before=getty.target serial-getty@ttyS0.service' '[Service]' \
        Type=oneshot RemainAfterExit=yes StandardOutput=tty TTYPath=/dev/ttyS0 "ExecStart=ssh-keygen -lf $key.pub"
    exit
fi

[ "$loader" != grub ] || ln -s "$efibootmgr" efibootmgr
ln -s "$kernel/bzImage" kernel
ln -s "$initrd/initrd" initrd
echo "${bootDevice:-/dev/vda1} /boot vfat umask=0077 0 0" >etc/fstab
# 90 seconds are systemd's default, which the lab lengthens. A boot counts as finished only after this wait.
[ -z "$mirror" ] || printf 'LABEL=%s /%s vfat umask=0077,nofail,x-systemd.device-timeout=90 0 0\n' BOOT boot BOOT-1 boot-1 >etc/fstab
[ -z "$zfs" ] || . "$zfsSetup"
[ -z "$appHealthy" ] || echo ok >www/health
if [ -n "$watchdogSec" ]; then
    lines '[Manager]' "RuntimeWatchdogSec=$watchdogSec" >etc/systemd/watchdog.conf
    lines 'mkdir -p /etc/systemd/system.conf.d' 'ln -sf /etc/static/systemd/watchdog.conf /etc/systemd/system.conf.d/' >>activate
    # As with udev, the device appears when systemd runs already.
    unit watchdog-driver '[Service]' Type=oneshot RemainAfterExit=yes 'ExecStart=/usr/sbin/modprobe i6300esb'
fi
[ -z "$realSwitch" ] || . "$realSwitchSetup"
[ -z "$withoutServices" ] || exit 0
unit app '[Service]' DynamicUser=yes StateDirectory=app Restart=on-failure \
    "ExecStart=/usr/bin/busybox httpd -f -p 8081 -h $out/www"
# Its election timeout is longer than that of the other members: a slow node does not start elections.
cluster=node01=http://192.0.2.11:2380,node02=http://192.0.2.12:2380,node03=http://192.0.2.13:2380
unit etcd Wants=network-online.target After=network-online.target '[Service]' Type=notify User=etcd \
    Restart=always RestartSec=30s StateDirectory=etcd "ExecStart=/usr/bin/etcd $etcdFlags" \
    'Environment=ETCD_NAME=node01 ETCD_DATA_DIR=/var/lib/etcd ETCD_LOG_LEVEL=warn' \
    'Environment=ETCD_HEARTBEAT_INTERVAL=400 ETCD_ELECTION_TIMEOUT=10000' \
    'Environment=ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 ETCD_ADVERTISE_CLIENT_URLS=http://192.0.2.11:2379' \
    'Environment=ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380 ETCD_INITIAL_ADVERTISE_PEER_URLS=http://192.0.2.11:2380' \
    "Environment=ETCD_INITIAL_CLUSTER=$cluster"
unit extra '[Service]' "$extraService"
