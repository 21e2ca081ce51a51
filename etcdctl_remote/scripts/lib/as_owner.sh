#!/bin/sh
# Functions that keep root from doing file work where another user can write. Including this sets a trap.
#
# The owner of a directory can put a link, a pipe or a file at any name in it, at any moment. So root acts there
# as that user, or first makes the directory its own. This holds for reading contents, too.

# $1 a path: `at` is the nearest directory from there up that is not root's; empty if all are.
others() { at=$1; while [ -n "$at" ] && [ -O "$at" ]; do at=${at%/*}; done; }
[ -O / ] || others() { at=; }  # who is not root can become nobody else

# $1 a directory; what comes behind it, a program, runs as whoever could put another in its place: with his rights and those
# of his own group. 9 says to others that we are at work (`lock/under.sh`): it is root's, so we wait for the program.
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

# $1 a member's directory, $2 which names in it, if not those of etcd's and ours. What is root's there becomes its owner's:
# an etcd that was started as root has left it, or a former release of ours. `chown -hR` takes no link on its way.
hand_over() {
  [ -d "$1" ] || return 0
  (
    cd -P -- "$1" && [ ! -O . ] || exit 0
    whom=$(stat -c %u:%g .) || exit
    for made in ${2:-member wal wal.tmp moved-aside.* restored restored.new}; do
      { [ ! -e "$made" ] && [ ! -L "$made" ]; } || chown -hR --from=0 -- "$whom" "./$made" || exit
    done
  )
}
