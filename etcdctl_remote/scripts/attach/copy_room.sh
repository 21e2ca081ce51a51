#!/bin/sh
# Check that there is room for a copy of a data directory. Exit 28 if not.
# Arguments: $1 the data directory, $2 the directory for the copy, $3 how many times its size must be free.
# Writes: nothing.

. lib/as_data_owner.sh
. lib/room.sh

[ -d "$1" ] || exit 0
used=$(as_data_owner "$1" "$(cat attach/copy_room.owner.sh)" "$1") || exit 1
place=$2
[ -d "$place" ] || place=${place%/*}
require_room $((${used%%[!0-9]*} * $3)) "$place"
