#!/bin/sh
# Stop and remove the backup timer and its service. Backups stay: their folder goes only if it is empty.
# Arguments: $1 the timer, $2 its service, $3 the folder of the backups; then the files to remove.
# Writes: removes those files, and unfinished backups as the folder's owner; reloads systemd.

. lib/durable.sh
. lib/durable_as_owner.sh

set -eu
timer=$1
service=$2
folder=$3
shift 3
for unit in "$timer" "$service"; do
  [ "$(systemctl show -p LoadState --value "$unit")" = not-found ] || durable_systemctl disable --quiet --now "$unit"
done
durable_remove "$@" "/var/lib/systemd/timers/stamp-$timer"
if [ -d "$folder" ]; then
  durable_as_owner "$folder" durable_remove "$folder"/*-????????T??????Z.db.*part
  durable_remove_if_empty "$folder"
fi
systemctl daemon-reload
systemctl reset-failed "$timer" "$service" 2>/dev/null || :
