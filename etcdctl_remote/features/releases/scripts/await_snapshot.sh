#!/bin/sh
# Wait up to 15 s until the member has a raft snapshot beyond an index.
# Arguments: $1 the data directory, $2 the index in 16 hexadecimal digits.
# Writes: nothing.
#
# The files are named TERM-INDEX.snap, both in 16 hexadecimal digits, so they compare as texts.

tries=0
while :; do
  for file in "$1"/member/snap/*.snap; do
    index=${file%.snap}
    index=${index##*-}
    # shellcheck disable=SC3012 # dash has `>`, as POSIX has since 2024
    [ ! -e "$file" ] || [ ! "$index" \> "$2" ] || exit 0
  done
  tries=$((tries + 1))
  [ "$tries" -lt 150 ] || {
    echo "no snapshot beyond index $2 in $1/member/snap within 15 s" >&2
    exit 1
  }
  sleep 0.1
done
