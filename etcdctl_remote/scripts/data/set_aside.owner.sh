#!/bin/sh
# As the directory's owner: see that no etcd has the database open, and rename at once.
# Arguments: those of `data/set_aside.sh`.
# Writes: renames.

. lib/move_entry.sh
. lib/stopped.sh

require_unlocked "$1"
aside=moved-aside.$(date -u +%Y%m%dT%H%M%S)
move_entry "$1" "$1/$aside" member || exit 1
[ $# = 1 ] || { move_entry "$2" "$2/$aside" wal && move_entry "$2" "$2/$aside" wal.tmp; }
