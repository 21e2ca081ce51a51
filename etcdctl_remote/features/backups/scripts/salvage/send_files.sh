#!/bin/sh
# Print a tar archive of a member's database and log, however damaged they are.
# Arguments: $1 the data directory, or `member` under another name; $2 that of the log or nothing; $3 `as-they-are` or nothing.
# Writes: nothing.

. lib/as_data_owner.sh

member=$1/member
[ -d "$member" ] || [ ! -d "$1/snap" ] || member=$1
as_data_owner "$1" "$(cat backups/salvage/send_files.owner.sh)" "$member" "$2" "${3-}"
