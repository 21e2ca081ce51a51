#!/bin/sh
# Read a member's database file at low priority, so that etcd finds its pages in memory.
# Arguments: $1 the data directory, $2 the seconds after which to give up.
# Writes: nothing.
#
# The idle class of `ionice` is not used: etcd may have to wait for a page that this script has asked for.

. lib/as_owner.sh

data=$1
set -- timeout "$2" nice -n 19 cat -- "$data/member/snap/db"
! command -v ionice >/dev/null || set -- ionice -t -c 2 -n 7 "$@"
as_owner "$data" "$@" >/dev/null
