#!/bin/sh
# Disable the stopped unit of another installation, and rename its files in their order. What a package owns stays.
# Arguments: $1 the unit, $2 the path of our unit, $3 the ending of the new names; then the files and directories.
# Writes: renames; disables the unit, and masks it unless ours takes its name.

. lib/durable.sh
. lib/durable_as_owner.sh
. lib/owned.sh

trap '' HUP INT TERM PIPE
old=$1
ours=$2
ending=$3
shift 3
durable_systemctl disable --quiet --now -- "$old" || exit
for path; do
  [ -e "$path" ] || [ -L "$path" ] || continue
  owned "$path" || durable_as_owner "${path%/*}" durable_move "$path" "$path.$ending" || exit
done
theirs=${ours%/*}/$old
[ "$theirs" = "$ours" ] || [ -e "$theirs" ] || durable_link /dev/null "$theirs" || exit
systemctl reset-failed -- "$old" 2>/dev/null
systemctl daemon-reload
