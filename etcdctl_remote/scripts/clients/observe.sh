#!/bin/sh
# Print what a client has on its host: the links, the files in use, and the text of those that are no secret.
# Arguments: $1 the client's directory, $2 the group that may read its key.
# Writes: nothing.
#
# Nothing is read below a directory that another user can change.
. lib/as_owner.sh
. lib/section.sh
section addresses; ip -o addr show 2>/dev/null
section group; getent group "$2" >/dev/null && echo exists
nearest=$1
while [ -n "$nearest" ] && [ ! -e "$nearest" ] && [ ! -L "$nearest" ]; do nearest=${nearest%/*}; done
others "$nearest"
[ -n "$at" ] || at=$(find "$nearest/" -maxdepth 0 -perm /022)
above=${nearest%/*}
while [ -z "$at" ] && [ -n "$above" ]; do
  at=$(find "$above/" -maxdepth 0 -perm /022 ! -perm -1000)
  above=${above%/*}
done
section open; printf '%s\n' "$at"
if [ -z "$at" ] && [ -e "$1/current" ]; then
  section current; readlink -- "$1/current" || echo other
  section loaded; readlink -- "$1/loaded"
  if cd -- "$1/current"; then
    section stat; stat -c '%n %a %U %G' -- *
    section sums; sha256sum -- *
    for name in source endpoints ca.crt client.crt; do section "$name"; head -c 262144 -- "$name" | base64 -w0; done
  fi 2>/dev/null
fi
section end
