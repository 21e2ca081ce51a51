#!/bin/sh
# A function that lists the files of a write-ahead log.

# $1 its directory. Prints the bytes, the time of the last write, and the path of each.
print_log_files() {
  stat -c '%s %Y %n' -- "$1"/*.wal "$1"/*.tmp 2>/dev/null | tail -n 10000
}
