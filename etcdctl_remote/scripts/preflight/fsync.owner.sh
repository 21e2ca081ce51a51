#!/bin/sh
# As the directory's owner: overwrite the blocks of a file one by one, and print dd's time for each.
# Arguments: $1 the directory, $2 the number of blocks, $3 their size, $4 nanoseconds at most.
# Writes: a temporary file, removed at the end.

file=$(mktemp -- "$1/.etcdctl-remote-fsync.XXXXXX") || exit 1
trap 'rm -f -- "$file"' EXIT
trap 'trap "" HUP INT TERM PIPE; exit 1' HUP INT TERM PIPE
dd if=/dev/zero of="$file" bs="$3" count="$2" conv=fsync status=none || exit 1
end=$(($(date +%s%N) + $4))
count=0
while [ $count -lt "$2" ] && [ "$(date +%s%N)" -lt $end ]; do
  dd if=/dev/zero of="$file" bs="$3" count=1 seek=$count conv=notrunc,fdatasync 2>&1 || exit 1
  count=$((count + 1))
done
