#!/bin/sh
# Functions for the two files of the lock; `remote/lock.py` explains them.
#
# A process that holds one of the files has it open as 9. A process is named only if that is so, because the files
# keep the ids of processes that have ended.

# $1 the lock: names its holder, and exits with 75
exit_locked() {
  tries=10
  while
    {
      read -r holder
      read -r process
    } <"$1"
    [ ! "/proc/$process/fd/9" -ef "$1" ] && [ $((tries -= 1)) -gt 0 ]
  do
    sleep 0.1
  done
  [ $tries = 0 ] || printf '%s\n%s\n' "$holder" "$process" >&2
  exit 75
}
