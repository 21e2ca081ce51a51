#!/bin/sh
# Print the bytes that are free beside the database, then the size of each copy that a defragmentation left.
# Arguments: $1 the data directory.
# Writes: nothing.

. lib/as_owner.sh

# shellcheck disable=SC2012 # one process reads all links
ls -l /proc/[0-9]*/fd 2>/dev/null | as_owner "$1" sh -c "$(cat data/defrag_room.owner.sh)" sh "$@"
