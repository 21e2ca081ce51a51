#!/bin/sh
# Print the end of etcd's log file, read as the owner of its directory.
# Arguments: $1 the directory, $2 the file, $3 how many lines, $4 in how many bytes.
# Writes: nothing.

. lib/as_owner.sh

# A pipe would never end, so only a regular file is read.
# shellcheck disable=SC2016 # the inner shell expands it
as_owner "$1" sh -c '[ ! -f "$2" ] || tail -c "$4" -- "$2" | tail -n "$3"' sh "$@"
