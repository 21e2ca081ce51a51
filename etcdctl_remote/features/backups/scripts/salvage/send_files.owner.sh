#!/bin/sh
# The owner's part of `salvage/send_files.sh`.
# Arguments: those of `salvage/send_files.sh`, but $1 is the directory `member`.
# Writes: nothing.
#
# Each failed start writes to the database. So this holds bbolt's lock, for which a starting etcd waits. What a failing
# disk cannot read becomes zeros, but a missing permission must not pass for damage.
#
# With `as-they-are`, etcd may be running and nothing is made up. The log is then mostly zeros, so it is compressed.

require_readable() {
  [ ! -e "$1" ] || [ -r "$1" ] || {
    echo "$1 cannot be read by the owner of the data directory" >&2
    exit 2
  }
}

snap=$1/snap
mode=${3-}
log=${2:-$1}/wal
[ -d "$log" ] || log=${2:-$log} # the `wal-dir` of an attached member
require_readable "$1"
require_readable "$snap"
require_readable "$log"
set --
for file in "$snap/db" "$snap"/[0-9a-f]*.snap* "$log"/[0-9a-f]*.wal*; do
  [ -f "$file" ] || continue
  require_readable "$file"
  set -- "$@" -C "${file%/*}" "${file##*/}"
done
[ $# != 0 ] || exit 0
if [ "$mode" = as-they-are ]; then
  command -v gzip >/dev/null && set -- --gzip "$@"
  tar -chf - --warning=no-file-changed "$@" || [ $? = 1 ] # 1: a file has changed meanwhile
  exit
fi
if [ -f "$snap/db" ]; then
  exec 5<"$snap/db"
  flock --shared --wait 10 5
fi
tar -chf - --sparse --ignore-failed-read "$@"
