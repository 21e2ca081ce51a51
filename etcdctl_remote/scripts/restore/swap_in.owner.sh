#!/bin/sh
# As the directory's owner: move the restored data into place.
# Arguments: those of `restore/swap.sh`.
# Writes: renames.

. lib/restore_places.sh

mv -T -- "$data/restored/member" "$data/member" && rm -rf -- "$data/restored" || exit 1
[ -z "$wal" ] || { mv -T -- "$wal/restored/wal" "$wal/wal" && rm -rf -- "$wal/restored"; } || exit 1
to_disk
