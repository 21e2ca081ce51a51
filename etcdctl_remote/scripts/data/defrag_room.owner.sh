#!/bin/sh
# The owner's part of `data/defrag_room.sh`.
# Arguments: $1 the directory `member`; the open files on standard input.
# Writes: nothing.

. lib/left_copies.sh

size() {
  stat -c %s -- "$1"
}

df --output=avail -B1 -- "$1/snap" | tail -n 1
each_copy "$1" size
