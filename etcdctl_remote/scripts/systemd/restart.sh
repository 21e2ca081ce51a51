#!/bin/sh
# Restart a unit, and wait about three seconds at most for systemd's job to end.
# Arguments: $1 the unit.
# Writes: restarts the unit.
#
# Observing the cluster costs the hosts more than etcd's start does, so the caller is held back meanwhile. A
# member that needs others takes longer: the gate waits for that.

systemctl restart --no-block "$1" || exit
tries=60
while [ $((tries -= 1)) -gt 0 ]; do
  case $(systemctl show -p Job --value "$1") in
    "" | 0) break ;;
  esac
  sleep 0.05
done
