#!/bin/sh
# Stands in for systemd. A unit is a shell script in the machine's directory `units`.
dir=$(readlink /run/node)
verb=$1
shift
status=0
runs() { [ -e "/run/units/$1" ] && kill -0 "$(cat "/run/units/$1")" 2>/dev/null; }
note() { echo "$(hostname) $*" >>"$dir/../events"; }
case $verb in
reboot) kill -TERM 1; exit ;;
list-units) case "$*" in *json*) echo '[]' ;; esac; exit ;;
is-system-running) echo running; exit ;;
show) set -- $(ls "$dir/units") ;;
esac
for unit; do
    case $unit in --quiet) exec >/dev/null; continue ;; -*) continue ;; esac
    [ -e "$dir/units/$unit" ] || [ "$verb" = is-active ] || exit 5
    case $verb in
    start)
        runs "$unit" && continue
        setsid sh "$dir/units/$unit" >>"$dir/$unit.log" 2>&1 </dev/null &
        echo $! >"/run/units/$unit"
        note start "$unit"
        ;;
    stop)
        runs "$unit" || continue
        note stop "$unit"
        kill "$(cat "/run/units/$unit")"
        for _ in $(seq 150); do runs "$unit" && sleep 0.1; done
        runs "$unit" && kill -KILL "$(cat "/run/units/$unit")"
        ;;
    is-active) if runs "$unit"; then echo active; else echo inactive; status=3; fi ;;
    show) printf 'Id=%s\nLoadState=loaded\nActiveState=%s\n\n' "$unit" "$(runs "$unit" && echo active || echo inactive)" ;;
    esac
done
exit $status
