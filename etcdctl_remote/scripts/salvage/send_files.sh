#!/bin/sh
# Print a tar archive of a member's database and log, however damaged they are.
# Arguments: $1 the data directory, $2 that of the log or nothing.
# Writes: nothing.

. lib/as_data_owner.sh

as_data_owner "$1" "$(cat salvage/send_files.owner.sh)" "$1/member" "$2"
