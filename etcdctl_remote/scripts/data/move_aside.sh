#!/bin/sh
# Move a directory aside, with a copy of the member's identity. A mount point cannot be renamed, a link must
# keep leading to its disk, and the files of others must stay. In those cases only etcd's files move.
# Arguments: $1 the directory, $2 its new name, $3 where only etcd's files would go, $4 the identity, or nothing, $5 what
# the directory is for: `member` or `wal`.
# Writes: renames; deletes no data.

. lib/as_owner.sh
. lib/durable_as_owner.sh
. lib/etcd_files.sh
. lib/hand_over.sh

[ -e "$1" ] || exit 0
if [ -n "$4" ]; then
  durable_as_owner "$1" durable_remove_tree "$1/etcdctl-remote.identity" || exit 1
  durable_as_owner "$1" durable_overwrite "$1/etcdctl-remote.identity" "$4" || exit 1
fi
mountpoint -q -- "$1" || linked "$1" || has_other_files "$1" "$5" || {
  durable_as_owner "${1%/*}" durable_move "$1" "$2"
  exit
}
hand_over "$1" || exit 1
as_owner "$1" sh -c "$(cat data/move_aside.owner.sh)" sh "$@"
