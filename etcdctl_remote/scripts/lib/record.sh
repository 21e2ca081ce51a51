#!/bin/sh
# A function that writes the record of the last change.

. lib/durable.sh

# $1 the link to the certificates, $2 the record's file, $3 `uninstalled` if this run has removed the certificates,
# $4 the record. It follows a line that names the certificates in use now. A host without certificates of ours gets
# none; after $3, one that it has is replaced.
#
# A new member gets its first record at the end of the task. So this also syncs the marker, which systemd has created
# beside the directory of the certificates.
write_record() {
  umask 077
  if in_use=$(readlink -- "$1"); then
    sync_parents "${1%/*}" || return
  elif [ "$3" = uninstalled ] && [ -f "$2" ]; then
    read -r in_use <"$2" || return
  else
    return 0
  fi
  durable_mkdir "${2%/*}" || return
  new=$2.new
  printf '%s\n' "$in_use" "$4" >"$new" || return
  durable_publish "$new" "$2"
}
