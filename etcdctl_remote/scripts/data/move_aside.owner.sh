#!/bin/sh
# As the directory's owner: move the contents of a mount point or linked directory into a directory there.
# Arguments: those of `data/move_aside.sh`.
# Writes: renames.

mkdir -p -- "$3"
for entry in "$1"/* "$1"/.[!.]*; do
  case $entry in
    */lost+found | */moved-aside.*) continue ;;
  esac
  # A link may lead to a directory of root's that other programs share.
  case ${entry##*/} in
    member | wal | wal.tmp | etcdctl-remote.identity) ;;
    *) [ -L "$1" ] && [ "$(id -u)" = 0 ] && continue ;;
  esac
  { [ ! -e "$entry" ] && [ ! -L "$entry" ]; } || mv -- "$entry" "$3/" || exit 1
done
