#!/bin/sh
# Print the part of `observe/host.sh` that changes within seconds: the unit's state, a shutdown, a package manager.
# Arguments: $1 the unit.
# Writes: nothing.

. lib/host_activity.sh
. lib/section.sh

section unit
systemctl show "$1" -p ActiveState -p MainPID -p Job || exit
section around
host_activity 2>/dev/null
exit 0
