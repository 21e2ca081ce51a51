#!/bin/sh
# Stop and remove the backup timer and its service. Backups stay: their folder goes only if it is empty.
# Arguments: $1 the timer, $2 its service, $3 the folder of the backups; then the files to remove.
# Writes: removes those files, and unfinished backups as the folder's owner; reloads systemd.

. lib/as_owner.sh

set -eu
timer=$1
service=$2
folder=$3
shift 3
for unit in "$timer" "$service"; do
  [ "$(systemctl show -p LoadState --value "$unit")" = not-found ] || systemctl disable --quiet --now "$unit"
done
rm -f -- "$@" "/var/lib/systemd/timers/stamp-$timer"
if [ -d "$folder" ]; then
  # shellcheck disable=SC2016 # the inner shell expands it
  as_owner "$folder" sh -c 'rm -f -- "$1"/*-????????T??????Z.db.*part' sh "$folder"
  rmdir -- "$folder" 2>/dev/null || :
fi
systemctl daemon-reload
systemctl reset-failed "$timer" "$service" 2>/dev/null || :
