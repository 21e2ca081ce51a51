#!/bin/sh
# Print the first file that etcd needs and this user may not use, or the directory that keeps it away.
# Arguments: $1 etcd's binary, $2 the directory of its certificates, $3 of its data, $4 the one that holds `wal`;
# all without links.
# Writes: nothing.

# $1 a test such as -r; then paths. One that does not exist is no matter of permission.
may() {
  how=$1
  shift
  for path; do
    test "$how" "$path" && continue
    seen=$path
    while [ -n "$seen" ] && [ ! -e "$seen" ]; do
      seen=${seen%/*}
    done
    [ "$seen" != "$path" ] && [ -x "$seen/" ] && continue
    printf '%s\n' "$seen"
    exit 0
  done
}

may -x "$1"
may -r "$2/ca.crt" "$2/peer-ca.crt" "$2/server.crt" "$2/server.key" "$2/peer.crt" "$2/peer.key"
for test in -r -w; do
  may $test "$3" "$3/member" "$3/member/snap" "$3/member/snap/db" "$4/wal" "$4"/wal/*.wal
done
