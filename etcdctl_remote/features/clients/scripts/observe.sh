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

# $1 the client's directory
describe_files() {
  section current
  readlink -- "$1/current" || echo other
  section loaded
  readlink -- "$1/loaded"
  mounted=$(mounts)
  section outdated_mount
  for name in $(printf '%s\n' "$mounted" | mounted_sets "$1"); do
    [ "$(content "$1/$name")" = "$(content "$1/current")" ] || echo "$name"
  done
  section deleted_mount
  printf '%s\n' "$mounted" | grep -F -e "$1/" | grep -m 1 -o '//deleted '
  if cd -- "$1/current"; then
    section stat
    stat -c '%n %a %U %G' -- *
    section sums
    sha256sum -- *
    for name in source endpoints ca.crt client.crt prometheus.yml targets.json alerts.yml; do
      section "$name"
      head -c 262144 -- "$name" | base64 -w0
    done
  fi 2>/dev/null
}

# $1 a path. Sets `user_directory` to a directory from there up that another user than root can change.
find_open_directory() {
  nearest=$1
  while [ -n "$nearest" ] && [ ! -e "$nearest" ] && [ ! -L "$nearest" ]; do
    nearest=${nearest%/*}
  done
  find_user_directory "$nearest"
  [ -n "$user_directory" ] || user_directory=$(find "$nearest/" -maxdepth 0 -perm /022)
  above=${nearest%/*}
  while [ -z "$user_directory" ] && [ -n "$above" ]; do
    user_directory=$(find "$above/" -maxdepth 0 -perm /022 ! -perm -1000)
    above=${above%/*}
  done
}

section addresses
ip -o addr show 2>/dev/null
section group
getent group "$2" >/dev/null && echo exists
find_open_directory "$1"
section open
printf '%s\n' "$user_directory"
if [ -z "$user_directory" ] && [ -e "$1/current" ]; then
  describe_files "$1"
fi
section end
