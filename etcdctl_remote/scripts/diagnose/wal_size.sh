#!/bin/sh
# Print the bytes of a write-ahead log, and the seconds since its oldest file was last written; 0 0 if there is none.
# Arguments: $1 its directory.
# Writes: nothing.

now=$(date +%s)
stat -c '%s %Y' "$1"/*.wal "$1"/*.tmp 2>/dev/null | {
  total=0
  oldest=$now
  while read -r size written; do
    total=$((total + size))
    oldest=$((written < oldest ? written : oldest))
  done
  echo "$total $((now - oldest))"
}
