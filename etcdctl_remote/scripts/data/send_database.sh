#!/bin/sh
# Print a member's database file and then its SHA-256, as in a snapshot. If etcd changes the file meanwhile, the two do
# not match.
# Arguments: $1 the data directory.
# Writes: nothing.
#
# If a restore has moved the data aside, the owner of the directory above it counts: that user can change the
# names in it.

. lib/as_owner.sh

as_owner "${1%/moved-aside.*}" sh -c "$(cat data/send_database.owner.sh)" sh "$@"
