#!/bin/sh
# Write a client's files and switch its links. Then copy the files into each earlier set that a container has mounted.
# Arguments: $1 the client's directory, then the entries of `lib/write.sh`; a tar on standard input.
# Writes: those files and links, and the directories `mounted.*`; removes old sets that nothing has mounted.

. lib/durable.sh
. lib/write.sh
. lib/mounted.sh

# A set is named after its content, so it gets another name before it gets other files. Mounts follow a rename.
rename_mounted() {
  for name in $(mounts | mounted_sets "$client_directory"); do
    case $name in
      mounted.*) continue ;;
    esac
    durable_move "$client_directory/$name" "$(mktemp -u -- "$client_directory/mounted.XXXXXXXXXXXX")"
  done
}

# $1 a directory. One `mv` replaces all files, so that certificate and key differ only for an instant.
refresh() {
  new=$1/.new
  mkdir -p -- "$new"
  find "$client_directory/current/" -maxdepth 1 -type f -exec cp -p -t "$new" -- {} +
  sync_tree "$new"
  durable_move_into "$1" "$new"/*
  durable_remove_tree "$new"
  for file in "$1"/*; do
    [ ! -f "$file" ] || [ -e "$client_directory/current/${file##*/}" ] || durable_remove "$file"
  done
}

client_directory=$1
shift
rename_mounted
receive "$@"
put_in_place "$@"
rename_mounted
in_use=$(mounts | mounted_sets "$client_directory")
for copy in "$client_directory"/mounted.????????????; do
  case $in_use in
    *"${copy##*/}"*) refresh "$copy" ;;
    *) durable_remove_tree "$copy" ;;
  esac
done
