#!/bin/sh
# Make the log in an adopted `wal-dir` reachable as `wal` there, where our unit expects it: see `lib/etcd_files.sh`.
# Arguments: $1 that directory.
# Writes: the link.

. lib/as_owner.sh
. lib/durable_as_owner.sh

[ -d "$1" ] || exit 0
[ "$1/wal" -ef "$1" ] || as_owner "$1" ln -sT . "$1/wal" || exit
durable_as_owner "$1" sync_paths "$1"
