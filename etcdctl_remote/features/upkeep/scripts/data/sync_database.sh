#!/bin/sh
# Make the rename that ends a defragmentation durable.
# Arguments: $1 the data directory.
# Writes: nothing new; flushes the directory member/snap to the disk.

. lib/as_data_owner.sh

as_data_owner "$1" "$(cat upkeep/data/sync_database.owner.sh)" "$1/member"
