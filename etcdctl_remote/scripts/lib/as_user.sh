#!/bin/sh
# A function that reads with the rights of a member, which may be stopped.

# $1 `USER[:GROUP]...` by names or ids, with the groups that etcd's unit adds; then a program, which gets five seconds.
# A container's user may have no account on the host.
as_user() {
  account=${1%%:*}
  added=${1#"$account"}
  shift
  if [ "$(id -u)" = 0 ]; then
    groups=$(id -G -- "$account" 2>/dev/null | tr ' ' ,)
    groups=${groups:-$account}
    while [ -n "$added" ]; do
      add_group "${added##*:}"
      added=${added%:*}
    done
    set -- setpriv --reuid="$account" --regid="${groups%%,*}" --groups="$groups" --no-new-privs -- "$@"
  fi
  timeout 5 "$@"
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
