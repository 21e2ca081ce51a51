#!/bin/sh
# The owner's part of `data/delete.sh`.
# Arguments: those of `data/delete.sh`.
# Writes: removes etcd's files.

. lib/etcd_files.sh

for path in "$1"/* "$1"/.[!.]*; do
  ! is_etcd_file "$path" "$2" || rm -rf -- "$path" || exit 1
done
