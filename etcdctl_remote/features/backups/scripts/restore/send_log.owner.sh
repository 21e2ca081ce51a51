#!/bin/sh
# The owner's part of `restore/send_log.sh`.
# Arguments: those of `restore/send_log.sh`, but $1 is the directory `member`.
# Writes: nothing.
#
# Only regular files are read: a pipe would never end. The file of a database is up to 16 MiB larger than its
# contents, which are what the quota counts; their size stands in its first two pages.

number() {
  od -An -t "u$2" -j "$1" -N "$2" -- "$database" | tr -d ' '
}

used() {
  page=$(number 24 4)
  pages=$(number 56 8)
  other=$(number $((page + 56)) 8)
  [ "$pages" -ge "$other" ] || pages=$other
  [ "$pages" -gt 0 ] && [ $((pages * page)) -le "$size" ] && echo $((pages * page))
}

log=${2:-$1}/wal
[ -d "$log" ] || log=${2:-$log} # the `wal-dir` of an attached member
back=$3
database=$1/snap/db
set -- "$log"/[0-9a-f]*.wal
[ -f "$1" ] || {
  echo "there is no log in $log" >&2
  exit 1
}
[ $# -gt "$back" ] || exit 0
shift $(($# - 1 - back))
[ -f "$1" ] || {
  echo "$1 is not a regular file" >&2
  exit 1
}
[ -f "$database" ] || database=/dev/null
size=$(stat -L -c %s -- "$database") || size=0
used=$(used 2>/dev/null) && size=$used
written=$(stat -c %Y -- "$1") && printf '%s %s\n%s\n' "$written" "$size" "${1##*/}" && exec cat -- "$1"
