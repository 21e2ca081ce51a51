#!/bin/sh
# Make the rename that ends a defragmentation durable.
# Arguments: $1 the data directory.
# Writes: nothing new; flushes the directory member/snap to the disk.

. lib/durable_as_owner.sh

durable_as_owner "$1" sync_paths "$1/member/snap"
