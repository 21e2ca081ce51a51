#!/bin/sh
# Print when a file of the member's log was written, the size of the database, the file's name, and all of the
# file.
# Arguments: $1 the data directory, $2 that of the log or nothing, $3 how many files before the last.
# Writes: nothing.

. lib/as_data_owner.sh

as_data_owner "$1" "$(cat backups/restore/send_log.owner.sh)" "$1/member" "$2" "$3"
