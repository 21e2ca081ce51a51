#!/bin/sh
# A function for a data directory that is root's, and that etcd writes through its group, as in Bitnami's image.

# $1 a directory. Sets `group_user` to the ID of etcd's user, or fails if this is no such directory. That is the owner of
# the data in it, or else `$data_user` if that is an ID.
find_group_user() {
  [ -O / ] && [ -O "$1" ] && [ -n "$(find "$1/" -maxdepth 0 -perm -020 ! -perm -1000)" ] || return 1
  group_user=${data_user-}
  for owned in "$1/member" "$1"/etcdctl-remote.restored* "$1"/moved-aside.*; do
    if [ -d "$owned" ]; then
      group_user=$(stat -c %u -- "$owned")
      break
    fi
  done
  [ "$group_user" -gt 0 ] 2>/dev/null
}
