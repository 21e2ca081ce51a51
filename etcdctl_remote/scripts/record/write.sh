#!/bin/sh
# Keep standard input as the record of the last change, after a line that names the certificates in use now.
# Arguments: $1 the link to the certificates, $2 the record's file, $3 its size in bytes, $4 `uninstalled` if this
# run has removed the certificates.
# Writes: that file, unless the host has no certificates of ours. With $4, only if the file exists.
#
# A new member gets its first record at the end of the task. So this also syncs the marker, which systemd has created
# beside the directory of the certificates.

. lib/durable.sh

set -eu
umask 077
if in_use=$(readlink -- "$1"); then
  sync_parents "${1%/*}"
elif [ "$4" = uninstalled ] && [ -f "$2" ]; then
  read -r in_use <"$2"
else
  exit 0
fi
record=$(cat)
[ "${#record}" = "$3" ]
durable_mkdir "${2%/*}"
new=$2.new
printf '%s\n' "$in_use" "$record" >"$new"
durable_publish "$new" "$2"
