#!/bin/sh
# Print the bytes that are free beside the database, then the size of each copy that a defragmentation left.
# Arguments: $1 the data directory.
# Writes: nothing.

. lib/as_data_owner.sh

# shellcheck disable=SC2012 # one process reads all links
ls -l /proc/[0-9]*/fd 2>/dev/null | as_data_owner "$1" "$(cat upkeep/data/defrag_room.owner.sh)" "$1/member"
