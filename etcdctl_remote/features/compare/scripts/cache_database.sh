#!/bin/sh
# Read a member's database file at low priority, so that etcd finds its pages in memory.
# Arguments: $1 the data directory, $2 the seconds after which to give up.
# Writes: nothing.

. lib/as_data_owner.sh

as_data_owner "$1" "$(cat compare/cache_database.owner.sh)" "$1/member" "$2"
