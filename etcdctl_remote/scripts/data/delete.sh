#!/bin/sh
# Delete etcd's files in a directory, and then the directory, unless it is a link or a mount point, or has other files.
# Arguments: $1 the directory, $2 what it is for: `member` or `wal`.
# Writes: removes those.

. lib/as_owner.sh
. lib/durable_as_owner.sh
. lib/hand_over.sh

[ -d "$1" ] || exit 0
[ ! -L "$1" ] || linked "$1" || {
  echo "$1 is not a link that only root can change" >&2
  exit 1
}
hand_over "$1" && as_owner "$1" sh -c "$(cat data/delete.owner.sh)" sh "$@" || exit 1
durable_as_owner "${1%/*}" durable_remove_if_empty "$1"
