#!/bin/sh
# The owner's part of `data/send_database.sh`.
# Arguments: those of `data/send_database.sh`, but $1 is the directory `member`.
# Writes: nothing.

. lib/compressed.sh

database=$1/snap/db
if [ ! -f "$database" ]; then
  echo "$database is missing, or is not a regular file" >&2
  exit 1
fi
checksum=$(sha256sum <"$database") || exit 1
escaped=$(echo "${checksum%% *}" | sed 's/../\\x&/g')
{
  cat -- "$database"
  env printf "$escaped" # dash's own printf does not know \x
} | compressed
