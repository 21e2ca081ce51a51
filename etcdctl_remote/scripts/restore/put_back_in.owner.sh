#!/bin/sh
# As the directory's owner: move the kept data back into place.
# Arguments: those of `restore/put_back.sh`.
# Writes: renames; removes `whole` and the copy of the identity.

. lib/restore_places.sh

rm -f -- "$data/$kept/whole"
move_entry "$data/$kept" "$data" member || exit 1
# A killed swap may have moved only some files of an adopted log, and not its link.
[ -z "$wal" ] || { move_log_files "$wal/$kept" "$wal" && move_entry "$wal/$kept" "$wal" wal; } || exit 1
rm -rf -- "$data/$kept/etcdctl-remote.identity"
rmdir -- "$data/$kept" ${wal:+"$wal/$kept"} 2>/dev/null
to_disk
