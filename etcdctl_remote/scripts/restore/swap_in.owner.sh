#!/bin/sh
# As the directory's owner: move the restored data into place.
# Arguments: those of `restore/swap.sh`.
# Writes: renames.

. lib/restore_places.sh

durable_move "$data/$prepared/member" "$data/member" && durable_remove_tree "${data:?}/$prepared" || exit 1
[ -z "$wal" ] || { durable_move "$wal/$prepared/wal" "$wal/wal" && durable_remove_tree "${wal:?}/$prepared"; } || exit 1
