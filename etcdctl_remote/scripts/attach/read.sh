#!/bin/sh
# Print files, one line of base64 each; an empty line for one that cannot be read.
# Arguments: $1 the `USER[:GROUP]...` who reads; $2 etcd's process id, or 0; $3 `whole`, `certificates` for only those in
# each file, `exists` for no content, or `unchanged` for no content and only the files that are as the process found them;
# then the files.
# Writes: nothing.
#
# A member's settings choose the paths, so they are read with its rights. A CA's file may hold the CA's key as well.

. lib/certificates.sh
. lib/etcd_view.sh

content() {
  case $part in
    exists) echo yes ;;
    unchanged) as_user "$user" test -r "$1" && is_unchanged "$(print_start "$pid")" "$1" && echo yes ;;
    certificates) as_user "$user" sed -nE "$only_certificates" -- "$1" ;;
    whole) as_user "$user" cat -- "$1" ;;
  esac
}

user=$1
pid=$2
part=$3
shift 3
enter_view 2>/dev/null
for file; do
  find_file "$file"
  [ ! -f "$found" ] || content "$found" 2>/dev/null | head -c 1048576 | base64 -w0
  echo
done
