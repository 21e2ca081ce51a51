#!/bin/sh
# Print when a file of the member's log was written, the size of the database, the file's name, and all of the
# file.
# Arguments: $1 the data directory, $2 that of the log or nothing, $3 how many files before the last.
# Writes: nothing.
#
# If a restore has moved the data aside, the owner of the directory above it counts: that user can change the
# names in it.

. lib/as_owner.sh

as_owner "${1%/moved-aside.*}" sh -c "$(cat restore/send_log.owner.sh)" sh "$@"
