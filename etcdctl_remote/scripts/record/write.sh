#!/bin/sh
# Keep standard input as the record of the last change, after a line that names the certificates in use now.
# Arguments: $1 the link to the certificates, $2 the record's file, $3 its size in bytes.
# Writes: that file, unless the host has no certificates of ours.
#
# A new member gets its first record at the end of the task. So this also syncs the marker, which systemd has created
# beside the directory of the certificates.

. lib/durable.sh

set -eu
umask 077
in_use=$(readlink -- "$1") || exit 0
sync_parents "${1%/*}"
record=$(cat)
[ "${#record}" = "$3" ]
durable_mkdir "${2%/*}"
new=$2.new
printf '%s\n' "$in_use" "$record" >"$new"
durable_publish "$new" "$2"
