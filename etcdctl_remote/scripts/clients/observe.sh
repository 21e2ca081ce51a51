#!/bin/sh
# Print what a client has on its host: the links, the files in use, the text of those that are no secret, and
# whether a container sees other files.
# Arguments: $1 the client's directory, $2 the group that may read its key.
# Writes: nothing.
#
# Nothing is read below a directory that another user can change.
. lib/as_owner.sh
. lib/mounted.sh
. lib/section.sh
# $1 a set of files
content() (
  cd -- "$1" || exit
  sha256sum -- *
  stat -c '%a %G' client.key
) 2>/dev/null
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
  mounted=$(mounts)
  section outdated_mount
  for name in $(printf '%s\n' "$mounted" | mounted_sets "$1"); do
    [ "$(content "$1/$name")" = "$(content "$1/current")" ] || echo "$name"
  done
  section deleted_mount
  printf '%s\n' "$mounted" | grep -F -e "$1/" | grep -m 1 -o '//deleted '
  if cd -- "$1/current"; then
    section stat; stat -c '%n %a %U %G' -- *
    section sums; sha256sum -- *
    for name in source endpoints ca.crt client.crt; do section "$name"; head -c 262144 -- "$name" | base64 -w0; done
  fi 2>/dev/null
fi
section end
