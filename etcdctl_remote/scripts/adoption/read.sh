#!/bin/sh
# Print files of at most 1 MiB, one line of base64 each, as etcd's user reads them. An unreadable one gives an empty line.
# Arguments: $1 etcd's process id; then the files.
# Writes: nothing.

. lib/as_process.sh

pid=$1
shift
for file; do
  [ ! -f "$file" ] || as_process "$pid" timeout 5 head -c 1048576 -- "$file" 2>/dev/null | base64 -w0
  echo
done
