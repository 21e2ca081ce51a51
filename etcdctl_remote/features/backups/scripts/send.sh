#!/bin/sh
# Print one of the timer's backups, or its manifest. The folder's owner may have put a link or a pipe in its place.
# Arguments: $1 the folder of the backups, $2 the file's name.
# Writes: nothing.

. lib/as_owner.sh

as_owner "$1" dd if="$1/$2" bs=1M iflag=fullblock,nofollow,nonblock status=none
