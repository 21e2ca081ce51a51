#!/bin/sh
# Move a member's data and log into moved-aside.STAMP in their directories. Exit 73 if an etcd may use them.
# Arguments: the data directory, then that of the log if there is one.
# Writes: renames; gives root's files there to the directory's owner.

. lib/as_owner.sh
. lib/hand_over.sh
. lib/stopped.sh

require_stopped
for place; do
  hand_over "$place" || exit 1
done
as_owner "$1" sh -c "$(cat data/set_aside.owner.sh)" sh "$@"
