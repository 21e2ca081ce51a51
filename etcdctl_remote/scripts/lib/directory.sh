#!/bin/sh
# A function that makes a directory and gives it to a user. Needs `lib/as_owner.sh`.

# $1 a directory, $2 its mode, $3 its owner and group: made if it is missing, and given to him. In a directory of another
# user's it may be a link by the time it is used: so it is entered first, and known by where one is then. What its former
# owner had in it goes along, unless that was root: a user who was deleted and made anew has another number.
directory() {
  up=${1%/*}/
  [ -d "$1" ] || { (umask 022; mkdir -p -- "$up") && mkdir -- "$1"; } || return
  (
    cd -P -- "$1" || exit
    others "$up"
    [ -z "$at" ] || [ "$(pwd -P)" = "$(cd -P -- "$up" && pwd -P)/${1##*/}" ] ||
      { echo "$1 is a link, and $at, in which it lies, is not root's" >&2; exit 1; }
    was=$(stat -c %u .) && chown -- "$3" . && chmod -- "$2" . || exit
    [ "$was" = 0 ] || [ -O . ] || [ "$was" = "$(stat -c %u .)" ] || chown -hR --from="$was" -- "$3" .
  )
}
