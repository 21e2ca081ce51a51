#!/bin/sh
# Print the token in our unit, and the marker, as `observe/host.sh` does. Print nothing while a change is unfinished.
# Arguments: those of `lib/layout.sh`; $1 the note of a member change, $2 that of a restore, $3 the inventory's release.
# Writes: nothing.
#
# Every task runs this first, so it starts no program.

. lib/section.sh
. lib/layout.sh

# $1 the note of a restore
restore_is_done() {
  read -r words <"$1"
  case "$words " in
    *' done '*) ;;
    *) false ;;
  esac
}

[ -f "$unit_file" ] && [ -f "$config/$marker" ] || exit 0
[ ! -f "$own/adoption/staged.service" ] || exit 0
[ ! -f "$1" ] || exit 0
[ ! -f "$2" ] || restore_is_done "$2" || exit 0
[ "$bin/etcd" -ef "$3/etcd" ] || exit 0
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
