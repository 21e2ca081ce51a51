#!/bin/sh
# The owner's part of `data/delete.sh`.
# Arguments: those of `data/delete.sh`.
# Writes: removes etcd's files.

. lib/durable.sh
. lib/etcd_files.sh

# Old copies go first: after a kill, the next run comes back here only while the member's own data is left.
for path in "$1"/moved-aside.* "$1"/* "$1"/.[!.]*; do
  ! is_etcd_file "$path" "$2" || durable_remove_tree "$path" || exit 1
done
