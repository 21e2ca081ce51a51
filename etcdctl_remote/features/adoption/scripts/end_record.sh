#!/bin/sh
# Undo `adoption/scripts/secure.sh` and `adoption/scripts/link_log.sh`, and remove the record.
# Arguments: $1 the record, $2 the directory of our releases, $3 the adopted `wal-dir`, or nothing.
# Writes: owner and mode of $2, or removes it if it is empty; removes the link, the record, and its parent if that is empty.

. lib/adoption.sh
. lib/durable.sh
. lib/durable_as_owner.sh

if [ -s "$1/rights" ]; then
  put_back_rights "$1" "$2" || exit 1
else
  durable_remove_if_empty "$2" || exit 1
fi
[ ! "$3/wal" -ef "$3" ] || durable_as_owner "$3" durable_remove "$3/wal" || exit 1
durable_remove_tree "$1" || exit 1
durable_remove_if_empty "${1%/*}"
