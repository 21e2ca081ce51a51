#!/bin/sh
# Print the date and the identity of each member's data that was moved aside whole, beside or inside its directory.
# Arguments: $1 the data directory, $2 that of the log or nothing.
# Writes: nothing.
#
# Data with the file `whole` is from before a restore.

. lib/as_owner.sh

for place in "$1".2*[0-9] "$1"/moved-aside.2*[0-9]; do
  date=${place##*.}
  log=$place/member/wal
  [ -z "$2" ] || for log in "$2.$date/wal" "$2/moved-aside.$date/wal" "$2/wal"; do
    [ ! -d "$log" ] || break
  done
  { [ -d "$place/member" ] && [ -d "$log" ] && [ ! -e "$place/whole" ]; } || continue
  printf '%s %s\n' "$date" "$(as_owner "$place" timeout 5 head -c 1000 -- "$place/etcdctl-remote.identity" 2>/dev/null | tr -d '\n')"
done
