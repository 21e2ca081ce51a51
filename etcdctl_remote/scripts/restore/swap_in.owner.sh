#!/bin/sh
# As the directory's owner: move the restored data into place.
# Arguments: those of `restore/swap.sh`.
# Writes: renames.

. lib/restore_places.sh

mv -T -- "$data/$prepared/member" "$data/member" && rm -rf -- "${data:?}/$prepared" || exit 1
[ -z "$wal" ] || { mv -T -- "$wal/$prepared/wal" "$wal/wal" && rm -rf -- "${wal:?}/$prepared"; } || exit 1
to_disk
