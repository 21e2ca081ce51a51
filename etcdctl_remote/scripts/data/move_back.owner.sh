#!/bin/sh
# Move the entries of a directory up into its parent, the member's data last.
# Arguments: $1 the directory that was moved aside.
# Writes: that directory and its parent.

cd -- "$1" || exit 1
for entry in * .[!.]*; do
  case $entry in
    member | wal) ;;
    *) [ ! -e "$entry" ] || [ -e "../$entry" ] || mv -T -- "$entry" "../$entry" || exit 1 ;;
  esac
done
for entry in member wal; do
  [ ! -e "$entry" ] || mv -T -- "$entry" "../$entry" || exit 1
done
cd .. && rmdir -- "${1##*/}" 2>/dev/null
exit 0
