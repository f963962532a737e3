#!/bin/sh
# Usage: check.sh STEP SSH...
#
# Give one order for node01, and judge it by what the node shows. SSH is a command that logs in there as root. The
# caller has chosen the next system. check.nix runs these steps on NixOS, and tests/lab runs them on its Debian.
set -eux
step=$1
shift

runs() { "$@" readlink -e /run/current-system; }
boot() { "$@" cat /proc/sys/kernel/random/boot_id; }
order() { plasmatui "$@" node01 --yes --soak 1 --settle "${SETTLE:-30}"; }

# An update must fail with the given id, and not for another cause.
undone() {
    cause=$1
    shift
    status=0
    order update "$@" || status=$?
    test "$status" = 1
    plasmatui ops list --json | python3 -c '
import json, sys
print(json.load(sys.stdin)["operations"][0]["nodes"]["node01"]["error"]["id"])' | grep -x "$cause"
}

old_system=$(runs "$@")
old_boot=$(boot "$@")

case $step in
    restart) order update; expected="other system, same boot" ;;
    rollback) order rollback; expected="other system, same boot" ;;
    broken) undone activation-failed; expected="same system, same boot" ;;
    locked) undone ssh-lost --confirm-ssh 10; expected="same system, same boot" ;;
    kernel) order update --reboot instead; expected="other system, other boot" ;;
    *) echo "There is no step $step." >&2; exit 2 ;;
esac

new_system=$(runs "$@")
new_boot=$(boot "$@")
compared() { if [ "$1" = "$2" ]; then echo same; else echo other; fi; }
test "$(compared "$old_system" "$new_system") system, $(compared "$old_boot" "$new_boot") boot" = "$expected"
test "$("$@" readlink -e /nix/var/nix/profiles/system)" = "$new_system"
