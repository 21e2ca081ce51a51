#!/bin/sh
# Undo `data/move_aside.sh`. Exit 73 if an etcd may use the directory, and 1 if it has data already.
# Arguments: $1 the directory, $2 the date in the name that it got.
# Writes: renames.
#
# `member` or `wal` moves last, so data that is in place is complete.

. lib/as_owner.sh
. lib/stopped.sh

require_stopped
if [ -d "$1.$2" ]; then
  as_owner "${1%/*}" mv -T -- "$1.$2" "$1" || exit 1
elif [ -d "$1/moved-aside.$2" ]; then
  # shellcheck disable=SC2016 # the inner shell expands it
  as_owner "$1/moved-aside.$2" sh -c '
    cd -- "$1" || exit 1
    for entry in * .[!.]*; do
      case $entry in member | wal) ;; *) [ ! -e "$entry" ] || [ -e "../$entry" ] || mv -T -- "$entry" "../$entry" || exit 1 ;; esac
    done
    for entry in member wal; do [ ! -e "$entry" ] || mv -T -- "$entry" "../$entry" || exit 1; done
    cd .. && rmdir -- "${1##*/}" 2>/dev/null; exit 0' sh "$1/moved-aside.$2" || exit 1
fi
sync -f -- "$1"
