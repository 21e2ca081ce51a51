#!/bin/sh
# Print the name of the last log file that etcd has cut, if any. etcd keeps the uncut file under that name.
# Arguments: $1 the directory of the write-ahead log.
# Writes: nothing.

last=
for file in "$1"/*.wal.broken; do
  [ ! -f "$file" ] || last=${file##*/}
done
printf '%s\n' "$last"
