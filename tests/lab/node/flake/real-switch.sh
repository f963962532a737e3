# The end of toplevel.sh if the flake has NixOS's own switch program: what that program expects of a system.
debian=/lab/debian/root
cat >bin/switch-to-configuration <<END
#!/bin/sh
export OUT=$out TOPLEVEL=$out DISTRO_ID=nixos SYSTEMD=/usr
export INSTALL_BOOTLOADER=$out/bin/install-bootloader PRE_SWITCH_CHECK=/usr/bin/true
exec $realSwitch "\$@"
END
printf 'systemd 2' >init-interface-version

# It only compares units in /etc/systemd/system, where NixOS has them all, and restarts systemd if system.conf changes.
cp -a $debian/etc/systemd/system/. "$units"/
rm -f "$units"/*.mount
find $debian/usr/lib/systemd/system -maxdepth 1 -type f \( -name '*.target' -o -name systemd-networkd.service \) \
    -exec cp -t "$units" {} +
ln -s "$systemConf" etc/systemd/system.conf
lines '[Unit]' 'Description=Reactivate sysinit units' >"$units"/sysinit-reactivation.target
drop_in() {
    mkdir "$units/$1.d"
    file=$units/$1.d/overrides.conf
    shift
    lines '[Unit]' "$@" >"$file"
}
drop_in local-fs.target X-StopOnReconfiguration=true
drop_in remote-fs.target X-StopOnReconfiguration=true
drop_in sshd.service '[Service]' X-StopIfChanged=false
drop_in systemd-networkd.service "X-Reload-Triggers=$(md5sum <etc/systemd/network/10-lab.network)" \
    '[Service]' X-StopIfChanged=false
cat >>activate <<'END'
for name in system system.conf; do
    [ -L /etc/systemd/$name ] || { rm -rf /etc/systemd/$name; ln -s ../static/systemd/$name /etc/systemd/; }
done
END
