#!/bin/sh
# Write a client's files and switch its links. Then copy the files into each earlier set that a container has mounted.
# Arguments: $1 the client's directory, then the entries of `lib/write.sh`; a tar on standard input.
# Writes: those files and links, and the directories `mounted.*`; removes old sets that nothing has mounted.

. lib/write.sh
. lib/mounted.sh

# A set is named after its content, so it gets another name before it gets other files. Mounts follow a rename.
rename_mounted() {
  for name in $(mounts | mounted_sets "$client_directory"); do
    case $name in
      mounted.*) continue ;;
    esac
    mv -T -- "$client_directory/$name" "$(mktemp -u -- "$client_directory/mounted.XXXXXXXXXXXX")"
  done
}

# $1 a directory. One `mv` replaces all files, so that certificate and key differ only for an instant.
refresh() {
  mkdir -p -- "$1/.new"
  find "$client_directory/current/" -maxdepth 1 -type f -exec cp -p -t "$1/.new" -- {} +
  mv -f -t "$1" -- "$1/.new"/*
  rm -r -- "$1/.new"
  for file in "$1"/*; do
    [ ! -f "$file" ] || [ -e "$client_directory/current/${file##*/}" ] || rm -- "$file"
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
    *) rm -rf -- "$copy" ;;
  esac
done
