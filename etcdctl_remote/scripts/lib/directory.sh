#!/bin/sh
# A function that makes a directory and gives it to a user. Needs `lib/as_owner.sh`.

# $1 a directory, $2 its mode, $3 its owner and group. Creates it if it is missing, and sets mode and owner. If another
# user owns the parent, the directory may become a link at any moment, so it is entered first and then checked. The former
# owner's files in it change owner too: a user who was deleted and created again has a new id. Of root's, only etcd's do.
directory() {
  follow "$1"; set -- "$real" "$2" "$3"
  up=${1%/*}/
  [ -d "$1" ] || { (umask 022; mkdir -p -- "$up") && mkdir -- "$1"; } || return
  (
    cd -P -- "$1" || exit
    others "$up"
    [ -z "$at" ] || [ "$(pwd -P)" = "$(cd -P -- "$up" && pwd -P)/${1##*/}" ] ||
      { echo "$1 is a symbolic link inside $at, which is not owned by root" >&2; exit 1; }
    was=$(stat -c %u .) && chown -- "$3" . && chmod -- "$2" . || exit
    [ "$was" != 0 ] || { hand_over .; exit; }
    [ -O . ] || [ "$was" = "$(stat -c %u .)" ] || chown -hR --from="$was" -- "$3" .
  )
}
