#!/bin/sh
# Functions that keep root from doing file work where another user can write. Including this sets a trap.
#
# The owner of a directory can put a link, a pipe or a file at any name in it, at any moment. So root acts there
# as that user, or first makes the directory its own. This holds for reading contents, too.

# $1 a link. Sets `at` to the path that it names.
target() { at=$(readlink -- "$1"); case $at in /*) ;; *) at=${1%/*}/$at ;; esac; at=${at%/}; }

# $1 a path. Sets `at` to the nearest directory from there up that root does not own; empty if root owns all. The
# directories above a link's target count too.
others() {
  at=$1
  while [ -n "$at" ] && [ -O "$at" ]; do
    set -- "$at"
    [ ! -L "$1" ] || { target "$1"; others "$at"; [ -z "$at" ] || return 0; }
    at=${1%/*}
  done
}
[ -O / ] || others() { at=; }  # who is not root can become nobody else

# $1 a directory. Sets `real` to where it leads by links that only root can change.
follow() {
  real=$1
  while [ -L "$real" ] && [ -d "$real" ] && others "${real%/*}" && [ -z "$at" ]; do target "$real"; real=$at; done
}
# $1 a path. Whether it is a link to a directory, and only root can change where it leads.
linked() { [ -L "$1" ] && follow "$1" && [ ! -L "$real" ]; }

# $1 a directory; then a program. Runs the program as the user who could replace that directory, with that user's own
# group. Descriptor 9 shows other runs that we are at work (`lock/under.sh`). Only root holds it, so we wait for the program.
child=
trap 'trap "" HUP INT TERM PIPE; { kill "$child" && wait "$child"; } 2>/dev/null; exit 143' HUP INT TERM PIPE
as_owner() {
  others "$1"; shift
  if [ -n "$at" ]; then
    user=$(stat -L -c %u -- "$at") && group=$(stat -L -c %g -- "$at") || return
    group=$(id -g -- "$(stat -L -c %U -- "$at")" 2>/dev/null || echo "$group")
    set -- setpriv --reuid="$user" --regid="$group" --clear-groups -- "$@"
  fi
  { (exec "$@" <&8 8<&- 9>&-) & } 8<&0
  child=$!
  wait "$child"
}

# $1 a directory of data or backups, $2 the names in it (default: etcd's and ours). Gives root's files there to its
# owner. An etcd that ran as root, or an older etcdctl-remote, may have left them. `chown -hR` follows no link.
hand_over() {
  [ -d "$1" ] || return 0
  (
    cd -P -- "$1" && [ ! -O . ] || exit 0
    whom=$(stat -c %u:%g .) || exit
    for made in ${2:-member wal wal.tmp moved-aside.* restored restored.new *-????????T??????Z.db*}; do
      { [ ! -e "$made" ] && [ ! -L "$made" ]; } || chown -hR --from=0 -- "$whom" "./$made" || exit
    done
  )
}
