#!/bin/sh
# Take the cluster's lock on this host, print `held`, and keep the lock while lines arrive on standard input.
# Arguments: $1 the lock, $2 the file that commands under way hold, $3 the holder, $4 the seconds of silence after
# which it ends.
# Writes: those two files, and the record of the last change.
#
# A line that is not empty is the last: it has the arguments of `write_record`. So a run's end costs no round trip.
#
# Exit 75: another run has the lock. Exit 76: a command of a former run is still under way. The holder is written
# before the second file is tried, so what a former run sends from then on does nothing. It is written over the
# old text in one piece: the file is never empty. The listening child may outlive us, so it closes 9; it does so
# in a subshell, since dash would move ours meanwhile.

. lib/lock_files.sh
. lib/record.sh

open_both "$1" "$2"
flock -w 1 9 || exit_locked "$1"
printf '%s\n%s\n' "$3" "$self" 1<>"$1" || exit 1
flock -w 2 8 || tell "$2"
: >"$2"
exec 8>&-
echo held
heard=0
line=
while [ $heard = 0 ] && [ -z "$line" ]; do
  # shellcheck disable=SC2016 # the child expands it
  line=$(exec timeout "$4" sh -c 'read -r line && printf %s "$line"' 9>&- 2>/dev/null)
  heard=$?
done
[ $heard != 124 ] || {
  echo "the host received nothing from this computer for $4 s" >&2
  exit 1
}
if [ $heard = 0 ]; then
  printf '%s\n' "$line" | { read -r link file state record && write_record "$link" "$file" "$state" "$record"; }
fi
