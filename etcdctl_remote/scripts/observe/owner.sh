#!/bin/sh
# Print the token in our unit, and the marker, as `observe/host.sh` does. Print nothing during an adoption.
# Arguments: those of `lib/layout.sh`.
# Writes: nothing.
#
# Every task runs this first, so it starts no program.

. lib/section.sh
. lib/layout.sh

[ ! -f "$own/adoption/staged.service" ] && [ -f "$unit_file" ] && [ -f "$config/$marker" ] || exit 0
section installed
while read -r flag _; do
  case $flag in
    --initial-cluster-token=*) printf 'token=%s\n' "${flag#*=}" ;;
  esac
done <"$unit_file"
section marker
while read -r line || [ -n "$line" ]; do
  printf '%s\n' "$line"
done <"$config/$marker"
