#!/bin/sh
# Functions for scripts that open both files of the lock.

. lib/lock.sh

# $1 the file that lists running commands. Each line has the process that holds it, the one to kill, and what it does.
tell() {
  # shellcheck disable=SC2094 # it is only read
  while read -r holder process what; do
    [ ! "/proc/$holder/fd/9" -ef "$1" ] || echo "$what (process $process)" >&2
  done <"$1"
  exit 76
}

# Opens $1 as 9 and $2 as 8. Only root may read them: reading a file is enough to lock it.
open_both() {
  command -v flock >/dev/null || {
    echo "there is no flock command: install util-linux" >&2
    exit 1
  }
  umask 077
  exec 9<>"$1" 8<>"$2"
  chmod 600 "$1" "$2" || exit 1
  umask 022
  read -r self _ </proc/self/stat
}
