#!/bin/sh
# As the directory's owner: move the kept data back into place.
# Arguments: those of `restore/put_back.sh`.
# Writes: renames; removes `whole` and the copy of the identity.

. lib/restore_places.sh

# A killed swap may have moved files of an adopted log, and not its link. The newest come back first, so that etcd never
# finds a log without its end.
put_back_log_files() {
  set --
  for file in "$wal/$kept"/*.wal; do
    [ ! -e "$file" ] || set -- "$file" "$@"
  done
  [ $# = 0 ] || durable_move_into "$wal" "$@"
}

durable_remove "$data/$kept/whole" || exit 1
move_entry "$data/$kept" "$data" member || exit 1
[ -z "$wal" ] || { put_back_log_files && move_entry "$wal/$kept" "$wal" wal; } || exit 1
durable_remove_tree "$data/$kept/etcdctl-remote.identity" || exit 1
durable_remove_if_empty "$data/$kept" ${wal:+"$wal/$kept"}
