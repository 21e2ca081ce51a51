#!/bin/sh
# A function that moves etcd's data or log. `lib/etcd_files.sh` explains the log of an adopted member.

. lib/durable.sh

# $1 and $2 directories, $3 a name. Moves that entry from one to the other, if it exists.
move_entry() {
  [ -e "$1/$3" ] || return 0
  durable_mkdir "$2" || return
  if [ "$1/$3" -ef "$1" ]; then
    for entry in "$1"/*.wal "$1"/*.wal.broken "$1"/[01].tmp; do
      [ ! -e "$entry" ] || durable_move "$entry" "$2/${entry##*/}" || return
    done
  fi
  durable_move "$1/$3" "$2/$3"
}
