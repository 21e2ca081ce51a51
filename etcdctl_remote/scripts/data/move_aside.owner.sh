#!/bin/sh
# As the directory's owner: move the contents of a mount point or linked directory into a directory there.
# Arguments: those of `data/move_aside.sh`.
# Writes: renames.

mkdir -p -- "$3"
for entry in "$1"/* "$1"/.[!.]*; do
  case $entry in */lost+found | */moved-aside.*) continue ;; esac
  { [ ! -e "$entry" ] && [ ! -L "$entry" ]; } || mv -- "$entry" "$3/" || exit 1
done
