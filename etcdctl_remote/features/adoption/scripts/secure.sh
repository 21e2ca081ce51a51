#!/bin/sh
# Give the directory of our releases to root, and record its owner and mode.
# Arguments: $1 the record, $2 that directory.
# Writes: its owner and mode; `rights` in the record.
#
# Until now its owner could put a release there, which root would run. So that is looked for once more afterwards.

. lib/adoption.sh
. lib/durable.sh

set -eu
trap '' HUP INT TERM PIPE
if [ ! -s "$1/rights" ]; then
  new=$1/rights.new
  stat -c '%u:%g %05a' -- "$2" >"$new"
  durable_publish "$new" "$1/rights"
fi
chown 0:0 -- "$2" && chmod 00755 -- "$2" && sync_paths "$2" || exit
if [ -n "$(find "$2" -mindepth 1 -maxdepth 1 -name 'v[0-9]*')" ]; then
  put_back_rights "$1" "$2"
  echo "another user has just put a release into $2" >&2
  exit 1
fi
