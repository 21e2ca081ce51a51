#!/bin/sh
# Functions that look at files and names as a member's process does. `$pid` is that process, or 0. `$user` is its
# `USER[:GROUP]...`.

. lib/as_user.sh
. lib/since_start.sh

# Call this before `find_file`. The paths of a container are the host's already.
enter_view() {
  cd / || exit
  [ ! "/proc/$pid/root/" -ef / ] || cd "/proc/$pid/root/" || return 0
  ! reads_any_file || user=0
}

# CAP_DAC_OVERRIDE or CAP_DAC_READ_SEARCH, outside a namespace of users
reads_any_file() {
  [ "/proc/$pid/ns/user" -ef /proc/self/ns/user ] && grep -qs '^CapEff:.*[2-7a-f]$' "/proc/$pid/status"
}

# $1 a path in etcd's settings. Sets `found` to the file that etcd finds there: its unit may mount another one.
# If a mounted file is replaced, the process keeps the old one, and only its next start gets the new one.
find_file() {
  found=.$1
  case $1 in /proc/*/root/*) found=$(follow_in_container "$1") ;; esac
  if grep -qsF -e " $1 " "/proc/$pid/mountinfo"; then
    [ ! -s "$1" ] && [ "$(stat -c %h -- "$found")" != 0 ] || found=$1
  fi
}

# $1 `/proc/PID/root/PATH`. Prints it without links, because from here an absolute link would lead to the host's file.
# Prints nothing for a loop of links.
follow_in_container() (
  rest=${1#/proc/*/root/}
  container=${1%"/$rest"}
  followed=
  links=0
  while [ -n "$rest" ]; do
    name=${rest%%/*}
    rest=${rest#"$name"}
    rest=${rest#/}
    if [ "$name" = .. ]; then
      followed=${followed%/*}
    elif [ -L "$container$followed/$name" ]; then
      links=$((links + 1))
      [ "$links" -le 40 ] || return 0
      target=$(readlink -- "$container$followed/$name")
      case $target in /*) followed= ;; esac
      rest=$target/$rest
    elif [ -n "${name#.}" ]; then
      followed=$followed/$name
    fi
  done
  printf %s "$container$followed"
)

# A container gets a new copy of the host's /etc/hosts at each start.
has_outdated_hosts() {
  [ ! "/proc/$pid/root/" -ef / ] && ! is_unchanged "$(print_start "$pid")" /etc/hosts
}

# $1 a name. Prints the lines of etcd's own /etc/hosts that have it, each after its number and a colon.
find_in_hosts() (
  cd / || exit
  has_outdated_hosts || cd "/proc/$pid/root/" || exit
  as_user "$user" sed 's/#.*//' etc/hosts | grep -niE "[[:space:]]$(printf %s "$1" | sed 's/[.]/[.]/g')([[:space:]]|\$)"
) 2>/dev/null

# $1 a name or an address
addresses_of() {
  case $1 in
    *:*) echo "$1" ;;
    *[!0-9.]*)
      find_in_hosts "$1" | sed -E 's/^[0-9]+:\s*//; s/\s.*//' | grep -E '^[0-9A-Fa-f.:]+$' ||
        timeout 3 getent ahosts -- "$1" | sed 's/ .*//' | uniq
      ;;
    *) echo "$1" ;;
  esac
}
