#!/bin/sh
# The owner's part of `compare/scripts/cache_database.sh`.
# Arguments: $1 the directory `member`, $2 the seconds after which to give up.
# Writes: nothing.
#
# The idle class of `ionice` is not used: etcd may have to wait for a page that this script has asked for.

set -- timeout "$2" nice -n 19 cat -- "$1/snap/db"
! command -v ionice >/dev/null || set -- ionice -t -c 2 -n 7 "$@"
exec "$@" >/dev/null
