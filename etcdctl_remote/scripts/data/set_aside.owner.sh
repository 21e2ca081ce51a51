#!/bin/sh
# As the directory's owner: see that no etcd has the database open, and rename at once.
# Arguments: those of `data/set_aside.sh`.
# Writes: renames.

. lib/stopped.sh

require_unlocked "$1"
aside=moved-aside.$(date -u +%Y%m%dT%H%M%S)
for place; do
  for entry in member wal wal.tmp; do
    [ -e "$place/$entry" ] || continue
    mkdir -p -- "$place/$aside" && mv -T -- "$place/$entry" "$place/$aside/$entry" || exit 1
  done
done
