#!/bin/sh
# Print the name and the manifest of each backup, on one line.
# Arguments: $1 the folder of the backups.
# Writes: nothing.

for manifest in "$1"/*.json; do
  [ -f "${manifest%.json}" ] || continue
  [ -f "$manifest" ] || continue
  name=${manifest##*/}
  case $name in
    *[!A-Za-z0-9._-]*) name='?' ;;
  esac
  printf " %s " "$name"
  head -c 65536 -- "$manifest" | tr "\n" " "
  echo
done
