#!/bin/sh
# Move the entries of a directory up into its parent, the member's data last.
# Arguments: $1 the directory that was moved aside.
# Writes: that directory and its parent.

. lib/durable.sh

cd -- "$1" || exit 1
for entry in * .[!.]*; do
  case $entry in
    member | wal) ;;
    *) [ ! -e "$entry" ] || [ -e "../$entry" ] || durable_move "$entry" "../$entry" || exit 1 ;;
  esac
done
for entry in member wal; do
  [ ! -e "$entry" ] || durable_move "$entry" "../$entry" || exit 1
done
cd .. && durable_remove_if_empty "${1##*/}"
