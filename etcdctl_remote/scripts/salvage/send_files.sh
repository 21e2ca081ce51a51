#!/bin/sh
# Print a tar archive of a member's database and log, however damaged they are.
# Arguments: $1 the data directory, $2 that of the log or nothing.
# Writes: nothing.
#
# If a restore has moved the data aside, the owner of the directory above it counts: that user can change the
# names in it.

. lib/as_owner.sh

as_owner "${1%/moved-aside.*}" sh -c "$(cat salvage/send_files.owner.sh)" sh "$@"
