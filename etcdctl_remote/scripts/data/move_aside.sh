#!/bin/sh
# Move a directory aside, with a copy of the member's identity. A mount point cannot be renamed, and a link must
# keep leading to its disk, so their contents move.
# Arguments: $1 the directory, $2 its new name, $3 where such contents go, $4 the identity, or nothing.
# Writes: renames; deletes no data.

. lib/as_owner.sh

[ -e "$1" ] || exit 0
# shellcheck disable=SC2016 # the inner shell expands it
[ -z "$4" ] || as_owner "$1" sh -c 'rm -rf -- "$1" && printf %s "$2" >"$1"' sh "$1/etcdctl-remote.identity" "$4" || exit 1
mountpoint -q -- "$1" || linked "$1" || {
  as_owner "${1%/*}" mv -T -- "$1" "$2"
  exit
}
hand_over "$1" '* .[!.]*' || exit 1
as_owner "$1" sh -c "$(cat data/move_aside.owner.sh)" sh "$@"
