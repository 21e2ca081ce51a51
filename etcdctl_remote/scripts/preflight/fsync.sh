#!/bin/sh
# Measure fdatasync on the file system of a directory, which need not exist yet.
# Arguments: $1 the directory; then those of `preflight/fsync.owner.sh` from $2 on.
# Writes: a temporary file, removed at the end.
#
# The file goes into the directory only if that is a mount point, and else above it: it should not lie among
# etcd's data.

. lib/as_owner.sh

path=/$1
while [ ! -d "$path" ]; do
  path=${path%/*}
  path=${path:-/}
done
parent=$(dirname -- "$path")
if [ "$path" != / ] && [ "$(stat -c %d -- "$path")" = "$(stat -c %d -- "$parent")" ]; then
  path=$parent
fi
shift
set -- "$path" "$@"
as_owner "$1" sh -c "$(cat preflight/fsync.owner.sh)" sh "$@"
