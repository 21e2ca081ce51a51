#!/bin/sh
# A function that lists the files of a write-ahead log.

# $1 its directory. Prints the bytes, the time of the last write, and the name of each. etcd's user chooses
# the names, so only etcd's own kinds are passed on.
print_log_files() {
  stat -c '%s %Y %n' -- "$1"/*.wal "$1"/*.tmp 2>/dev/null |
    sed -nE 's#^([0-9]+ [0-9]+) .*/([0-9a-f]+-[0-9a-f]+[.]wal|[01][.]tmp)$#\1 \2#p' | tail -n 10000
}
