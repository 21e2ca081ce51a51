#!/bin/sh
# The owner's part of `data/remove_copies.sh`.
# Arguments: $1 the directory `member`; the open files on standard input.
# Writes: removes member/snap/db.tmp.*.

. lib/durable.sh
. lib/left_copies.sh

each_copy "$1" durable_remove
