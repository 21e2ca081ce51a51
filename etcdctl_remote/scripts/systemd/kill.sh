#!/bin/sh
# Stop a unit, and kill it if it has not ended within a second.
# Arguments: $1 the unit.
# Writes: stops the unit.
#
# systemd does not restart a unit that is killed while it stops, but marks it as failed. `kill` fails if the unit
# has just ended. Units with `Requires=` keep running, because the next start would not bring them back.

systemctl stop --no-block --job-mode=ignore-requirements "$1" || exit
tries=20
while [ $((tries -= 1)) -ge 0 ]; do
  case $(systemctl show -p ActiveState --value "$1") in
    inactive | failed) exit 0 ;;
  esac
  sleep 0.05
done
systemctl kill --signal=KILL "$1" 2>/dev/null
systemctl stop --job-mode=ignore-requirements "$1" || exit
systemctl reset-failed "$1" 2>/dev/null || :
