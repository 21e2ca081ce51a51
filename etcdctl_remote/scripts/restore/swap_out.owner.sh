#!/bin/sh
# As the directory's owner: move the member's data aside.
# Arguments: those of `restore/swap.sh`; the old identity on standard input.
# Writes: renames; a copy of the identity, and `whole`.

. lib/restore_places.sh
. lib/stopped.sh

require_unlocked "$1"
log=$data/$prepared/member
[ -z "$wal" ] || log=$wal/$prepared
{ [ -d "$data/$prepared/member" ] && [ -d "$log/wal" ]; } ||
  {
    echo "$data/$prepared is missing: no restored data was prepared" >&2
    exit 1
  }
if old_data_is_aside; then
  move_data_to "$made"
else
  identity_file=$data/$kept/etcdctl-remote.identity
  durable_mkdir "$data/$kept" && durable_remove_tree "$identity_file" || exit 1
  cat >"$identity_file" && sync_paths "$identity_file" "$data/$kept" || exit 1
  move_data_to "$kept"
fi
durable_overwrite "$data/$kept/whole" ''
