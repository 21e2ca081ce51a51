#!/bin/sh
# Undo `adoption/secure.sh` and `adoption/link_log.sh`, and remove the record.
# Arguments: $1 the record, $2 the directory of our releases, $3 the adopted `wal-dir`, or nothing.
# Writes: owner and mode of $2, or removes it if it is empty; removes the link, the record, and its parent if that is empty.

. lib/adoption.sh
. lib/as_owner.sh

if [ -s "$1/rights" ]; then
  put_back_rights "$1" "$2" || exit 1
else
  rmdir -- "$2" 2>/dev/null
fi
[ ! "$3/wal" -ef "$3" ] || as_owner "$3" rm -- "$3/wal" || exit 1
rm -rf -- "$1" || exit 1
rmdir -- "${1%/*}" 2>/dev/null
exit 0
