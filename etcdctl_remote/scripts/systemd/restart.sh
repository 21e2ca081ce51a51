#!/bin/sh
# Restart a unit, and wait about three seconds at most for systemd's job to end.
# Arguments: $1 the unit.
# Writes: restarts the unit.
#
# Observing the cluster costs the hosts more than etcd's start does, so the caller is held back meanwhile. A
# member that needs others takes longer: the gate waits for that.

systemctl restart --no-block "$1" || exit
# This joins the job that is queued, instead of asking for its state again and again.
timeout 3 systemctl start --job-mode=fail "$1" 2>/dev/null || :
