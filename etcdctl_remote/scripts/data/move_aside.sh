#!/bin/sh
# Move a directory aside, with a copy of the member's identity. A mount point cannot be renamed, a link must
# keep leading to its disk, and the files of others must stay. In those cases only etcd's files move.
# Arguments: $1 the directory, $2 its new name, $3 where only etcd's files would go, $4 the identity, or nothing, $5 what
# the directory is for: `member` or `wal`.
# Writes: renames; deletes no data.

. lib/as_owner.sh
. lib/etcd_files.sh

[ -e "$1" ] || exit 0
# shellcheck disable=SC2016 # the inner shell expands it
[ -z "$4" ] || as_owner "$1" sh -c 'rm -rf -- "$1" && printf %s "$2" >"$1"' sh "$1/etcdctl-remote.identity" "$4" || exit 1
mountpoint -q -- "$1" || linked "$1" || has_other_files "$1" "$5" || {
  as_owner "${1%/*}" mv -T -- "$1" "$2"
  exit
}
hand_over "$1" || exit 1
as_owner "$1" sh -c "$(cat data/move_aside.owner.sh)" sh "$@"
