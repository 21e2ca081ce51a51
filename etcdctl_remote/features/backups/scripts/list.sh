#!/bin/sh
# Print the state of the backup timer, with times in seconds since 1970, and the manifest of each backup on this
# host.
# Arguments: $1 the timer, $2 its service, $3 its script, $4 the folder of the backups.
# Writes: nothing.
#
# A backup and its manifest are removed one after the other, so one alone does not count. The folder's owner may
# have put links and pipes there: it is read as that user, and for 20 s at most.

. lib/as_owner.sh
. lib/section.sh

show() {
  systemctl show "$1" -p "$2" --value
}

# $1 a time as systemd prints it. The `date` of older uutils reads neither its weekday nor its zone.
at() {
  set -- "${1#??? }"
  [ -z "$1" ] || [ "$1" = n/a ] || date -d "${1% UTC}" +%s
}

timer=$1
service=$2
script=$3
folder=$4
export TZ=UTC
section schedule
cat -- "$script" 2>/dev/null
section timer
show "$timer" ActiveState
show "$timer" UnitFileState
section next
at "$(show "$timer" NextElapseUSecRealtime)"
section result
show "$service" Result
section said
journalctl -q -t "${service%.service}" -n 1 -o json --output-fields=MESSAGE
section backups
[ ! -d "$folder" ] || as_owner "$folder" timeout 20 sh -c "$(cat backups/list.owner.sh)" sh "$folder" | tail -c 1000000
section end
