#!/bin/sh
# The owner's part of `data/remove_copies.sh`.
# Arguments: $1 the data directory; the open files on standard input.
# Writes: removes member/snap/db.tmp.*.

. lib/left_copies.sh

remove() {
  rm -f -- "$1"
}

each_copy "$1" remove
