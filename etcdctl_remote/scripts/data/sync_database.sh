#!/bin/sh
# Make the rename that ends a defragmentation durable.
# Arguments: $1 the data directory.
# Writes: nothing new; flushes the directory member/snap to the disk.

. lib/as_owner.sh

as_owner "$1" sync -d -- "$1/member/snap"
