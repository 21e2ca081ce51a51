#!/bin/sh
# Remove the copies of the database that a defragmentation left.
# Arguments: $1 the data directory.
# Writes: removes member/snap/db.tmp.*.

. lib/as_data_owner.sh

# shellcheck disable=SC2012 # one process reads all links
ls -l /proc/[0-9]*/fd 2>/dev/null | as_data_owner "$1" "$(cat upkeep/data/remove_copies.owner.sh)" "$1/member"
