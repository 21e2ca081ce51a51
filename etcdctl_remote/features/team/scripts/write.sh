#!/bin/sh
# Keep standard input as the record of the last change.
# Arguments: $1 the link to the certificates, $2 the record's file, $3 `uninstalled` if this run has removed the
# certificates, $4 the record's size in bytes.
# Writes: that file, unless the host has no certificates of ours.

. lib/record.sh

set -eu
record=$(cat)
[ "${#record}" = "$4" ]
write_record "$1" "$2" "$3" "$record"
