#!/bin/sh
# Keep standard input as the record of the last change, after a line that names the certificates in use now.
# Arguments: $1 the link to the certificates, $2 the record's file, $3 its size in bytes.
# Writes: that file, unless the host has no certificates of ours.

set -eu
umask 077
in_use=$(readlink -- "$1") || exit 0
record=$(cat)
[ "${#record}" = "$3" ]
[ -d "${2%/*}" ] || mkdir -- "${2%/*}"
printf '%s\n' "$in_use" "$record" >"$2.new"
sync -d -- "$2.new"
mv -f -- "$2.new" "$2"
