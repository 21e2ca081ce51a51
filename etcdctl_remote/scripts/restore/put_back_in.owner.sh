#!/bin/sh
# As the directory's owner: move the kept data back into place.
# Arguments: those of `restore/put_back.sh`.
# Writes: renames; removes `whole` and the copy of the identity.

. lib/restore_places.sh

rm -f -- "$data/$kept/whole"
[ ! -e "$data/$kept/member" ] || mv -T -- "$data/$kept/member" "$data/member" || exit 1
[ -z "$wal" ] || [ ! -e "$wal/$kept/wal" ] || mv -T -- "$wal/$kept/wal" "$wal/wal" || exit 1
rm -rf -- "$data/$kept/etcdctl-remote.identity"
rmdir -- "$data/$kept" ${wal:+"$wal/$kept"} 2>/dev/null
to_disk
