#!/bin/sh
# Functions that keep root from doing file work where another user can write. Including this sets a trap.
#
# The owner of a directory can put a link, a pipe or a file at any name in it, at any moment. So root acts there
# as that user, or first makes the directory its own. This holds for reading contents, too.

# $1 a link. Sets `link_target` to the path that it names.
read_link() {
  link_target=$(readlink -- "$1")
  case $link_target in
    /*) ;;
    *) link_target=${1%/*}/$link_target ;;
  esac
  link_target=${link_target%/}
}

# $1 a path. Sets `user_directory` to the nearest directory from there up that root does not own; empty if root owns all. The
# directories above a link's target count too.
find_user_directory() {
  user_directory=$1
  while [ -n "$user_directory" ] && [ -O "$user_directory" ]; do
    set -- "$user_directory"
    if [ -L "$1" ]; then
      read_link "$1"
      find_user_directory "$link_target"
      [ -z "$user_directory" ] || return 0
    fi
    user_directory=${1%/*}
  done
}

# $1 a directory. Sets `real_path` to where it leads by links that only root can change.
follow() {
  real_path=$1
  while [ -L "$real_path" ] && [ -d "$real_path" ] && find_user_directory "${real_path%/*}" && [ -z "$user_directory" ]; do
    read_link "$real_path"
    real_path=$link_target
  done
}

# $1 a path. Whether it is a link to a directory, and only root can change where it leads.
linked() {
  [ -L "$1" ] && follow "$1" && [ ! -L "$real_path" ]
}

# $1 a directory; then a program. Runs the program as the user who could replace that directory, with that user's own
# group. Descriptor 9 shows other runs that we are at work (`lock/under.sh`). Only root holds it, so we wait for the program.
as_owner() {
  find_user_directory "$1"
  shift
  if [ -n "$user_directory" ]; then
    user=$(stat -L -c %u -- "$user_directory") && group=$(stat -L -c %g -- "$user_directory") || return
    group=$(id -g -- "$(stat -L -c %U -- "$user_directory")" 2>/dev/null || echo "$group")
    set -- setpriv --reuid="$user" --regid="$group" --clear-groups -- "$@"
  fi
  { (exec "$@" <&8 8<&- 9>&-) & } 8<&0
  child=$!
  wait "$child"
}

end_child() {
  trap '' HUP INT TERM PIPE
  { kill "$child" && wait "$child"; } 2>/dev/null
  exit 143
}

# Only root can become another user.
if [ ! -O / ]; then
  find_user_directory() {
    user_directory=
  }
fi

child=
trap end_child HUP INT TERM PIPE
