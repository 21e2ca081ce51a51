#!/bin/sh
# As the directory's owner: move etcd's files into a directory there.
# Arguments: those of `data/move_aside.sh`.
# Writes: renames.

. lib/move_entry.sh

for name in etcdctl-remote.identity etcdctl-remote.restored etcdctl-remote.restored.new wal.tmp "$5"; do
  move_entry "$1" "$3" "$name" || exit 1
done
