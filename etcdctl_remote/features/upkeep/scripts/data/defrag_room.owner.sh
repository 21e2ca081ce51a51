#!/bin/sh
# The owner's part of `data/defrag_room.sh`.
# Arguments: $1 the directory `member`; the open files on standard input.
# Writes: nothing.

. lib/free_kib.sh
. lib/left_copies.sh

size() {
  stat -c %s -- "$1"
}

free=$(free_kib "$1/snap")
[ -z "$free" ] || echo $((free * 1024))
each_copy "$1" size
