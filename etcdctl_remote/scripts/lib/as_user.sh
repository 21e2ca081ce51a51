#!/bin/sh
# A function for the files of a member that we do not manage, and that may be stopped.

# $1 a user, by name or id; then a program, which gets five seconds. A container's user may have no account on the host.
as_user() {
  account=$1
  shift
  if [ "$(id -u)" = 0 ]; then
    groups=$(id -G -- "$account" 2>/dev/null | tr ' ' ,)
    groups=${groups:-$account}
    set -- setpriv --reuid="$account" --regid="${groups%%,*}" --groups="$groups" --no-new-privs -- "$@"
  fi
  timeout 5 "$@"
}
