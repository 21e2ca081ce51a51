#!/bin/sh
# Print the size and the name of each file in the folder of the timer's backups.
# Arguments: $1 that folder.
# Writes: nothing.

. lib/as_owner.sh

[ -d "$1" ] || exit 0
as_owner "$1" find "$1/" -maxdepth 1 -type f ! -name '*[!A-Za-z0-9._-]*' -printf '%s %f\n'
