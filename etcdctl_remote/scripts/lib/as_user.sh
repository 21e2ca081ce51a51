#!/bin/sh
# Functions that act with the rights of a member, which may be stopped.

# $1 as for `find_account`; then a program, which gets five seconds
as_user() {
  find_account "$1"
  shift
  if [ "$(id -u)" = 0 ]; then
    set -- setpriv --reuid="$account" --regid="${groups%%,*}" --groups="$groups" --no-new-privs -- "$@"
  fi
  timeout 5 "$@"
}

# $1 `USER[:GROUP]...` by names or ids, with the groups that etcd's unit adds. Sets `account` to the user, and `groups` to
# the ids of all its groups, its own first. A container's user may have no account on the host.
find_account() {
  account=${1%%:*}
  added=${1#"$account"}
  groups=$(id -G -- "$account" 2>/dev/null | tr ' ' ,)
  groups=${groups:-$account}
  while [ -n "$added" ]; do
    add_group "${added##*:}"
    added=${added%:*}
  done
}

# $1 a group. Adds its id to `groups`, because an old setpriv takes no names there.
add_group() {
  case $1 in
    *[!0-9]*) entry=$(getent group -- "$1") || return 0 ;;
    *) entry=:$1: ;;
  esac
  entry=${entry%:*}
  groups=$groups,${entry##*:}
}
