#!/bin/sh
# Print the files of the timer's backups, and each folder that was moved aside, with a tab and its member's identity.
# Arguments: $1 the folder of the backups, $2 the cluster's name; then the directories of the data and of the log.
# Writes: nothing.

. lib/as_owner.sh
. lib/section.sh

section backups
for file in "$1/$2"-????????T??????Z.db*; do
  [ ! -f "$file" ] || printf '%s\n' "$file"
done
shift 2
section aside
for directory; do
  for place in "$directory".2*[0-9] "$directory"/moved-aside.*; do
    { [ -d "$place" ] && [ ! -L "$place" ]; } || continue
    identity=$(as_owner "$place" timeout 5 head -c 1000 -- "$place/etcdctl-remote.identity" 2>/dev/null | tr -d '\n')
    printf '%s\t%s\n' "$place" "$identity"
  done
done
