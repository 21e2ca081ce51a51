#!/bin/sh
# Undo `data/move_aside.sh`. Exit 73 if an etcd may use the directory, and 1 if it has data already.
# Arguments: $1 the directory, $2 the date in the name that it got.
# Writes: renames.
#
# `member` or `wal` moves last, so data that is in place is complete.

. lib/as_owner.sh
. lib/durable_as_owner.sh
. lib/stopped.sh

require_stopped
if [ -d "$1.$2" ]; then
  durable_as_owner "${1%/*}" durable_move "$1.$2" "$1" || exit 1
elif [ -d "$1/moved-aside.$2" ]; then
  as_owner "$1/moved-aside.$2" sh -c "$(cat data/move_back.owner.sh)" sh "$1/moved-aside.$2" || exit 1
fi
durable_as_owner "$1" sync_paths "$1" # fails if there is no such directory
