#!/bin/sh
# Print what the checks before a deploy need to know of a host, in sections.
# Arguments: those of `lib/layout.sh`; $1 etcd's user, $2 a pattern for listeners in /proc/net/tcp, $3 names to resolve,
# $4 needed commands, $5 optional ones, $6 paths that the sandbox affects, $7 a pattern for its
# options. Lists are separated by blanks.
# Writes: nothing.

. lib/basics.sh
. lib/closed.sh
. lib/firewalls.sh
. lib/layout.sh
. lib/packaged.sh
. lib/recorded.sh

describe_system() {
  section id
  id -u
  id -u "$user" 2>/dev/null
  section recorded
  recorded
  section packaged
  packaged "$data"
  section os
  # shellcheck source=/dev/null
  (
    PRETTY_NAME=unknown
    . /etc/os-release 2>/dev/null
    echo "$PRETTY_NAME"
  )
  uname -r
  section init
  cat /proc/1/comm
  systemctl --version 2>/dev/null | head -n 1
}

describe_programs() {
  section missing
  for tool in $needed; do
    command -v "$tool" >/dev/null || echo "$tool"
  done
  section have
  for tool in $optional; do
    command -v "$tool" >/dev/null && echo "$tool"
  done
  for path in /usr/lib/systemd /lib/systemd; do
    [ -x $path/systemd-socket-proxyd ] && echo systemd-socket-proxyd
  done
}

describe_foreign_files() {
  section foreign
  { [ -e "$unit_file" ] || [ -L "$unit_file" ]; } && ! grep -q ETCDCTL_REMOTE_DIGEST= "$unit_file" 2>/dev/null && echo "$unit_file"
  for path in "$bin/etcd" "$bin/etcdctl" "$bin/etcdutl"; do
    [ -e "$path" ] && [ ! -L "$path" ] && echo "$path"
  done
  section token
  sed -n 's/.*--initial-cluster-token=\([^" \\]*\).*/\1/p' "$unit_file" 2>/dev/null
}

describe_data() {
  section sent
  for file in "$unit_file" /usr/lib/systemd/system/etcd.service.d/*.conf /run/systemd/system/etcd.service.d/*.conf \
    "$unit_file".d/*.conf; do
    sed -n 's/^[^#]*--data-dir=\([^" \\]*\).*/\1/p' "$file" 2>/dev/null | while read -r unit_data; do
      [ "${unit_data%/}" = "$data" ] || [ "$unit_data" -ef "$data" ] || echo "$file $([ -d "$unit_data/member" ] && echo member || echo nothing) ${unit_data%/}"
    done
  done
  section owners
  {
    find -H "$data" ${wal:+"$wal" "$wal/wal"} -maxdepth 0 ! -user "$user" -print0
    find -H "$data/member" ${wal:+"$wal"/wal/*.wal} -maxdepth 2 ! -user "$user" -print0
  } 2>/dev/null | tr '\n\0' '?\n' | head -n 2
}

describe_listeners() {
  section listen
  found=$(cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | grep -E "$listening")
  printf '%s\n' "$found"
  section sockets
  if [ -n "$found" ]; then
    inodes=$(printf '%s\n' "$found" | while read -r _ _ _ _ _ _ _ _ _ inode _; do
      printf '|socket:.%s[]]' "$inode"
    done)
    # shellcheck disable=SC2010 # one process reads all links
    ls -l /proc/[0-9]*/fd 2>/dev/null | grep -E "^/proc/${inodes}" | while read -r first rest; do
      case $first in
        /proc/*)
          holder=${first#/proc/}
          holder=${holder%%/*}
          ;;
        *) printf '%s %s %s\n' "${rest##*socket:}" "$holder" "$(cat "/proc/$holder/comm" 2>/dev/null)" ;;
      esac
    done
  fi
  section last
  [ -z "$found" ] || systemctl show -p ExecMainPID --value etcd.service 2>/dev/null
}

describe_disks() {
  section places
  set --
  for path in "$data" "${wal:-$data}" "$config" "$bin" "$releases" "${unit_file%/*}"; do
    while [ ! -e "$path" ]; do
      path=${path%/*}
      path=${path:-/}
    done
    set -- "$@" "$path"
  done
  space=$(df -Pk -- "$@" | sed 1d)
  printf '%s\n' "$space"
  section inodes
  df -Pi -- "$@" | sed 1d
  section types
  stat -f -c %T -- "$@"
  section mounts
  while read -r _ mount type options _; do
    case $space$nl in
      *"% $mount$nl"*) echo "$mount $type $options" ;;
    esac
  done </proc/self/mounts
}

describe_sandbox() {
  section links
  for path in $sandboxed; do
    echo "$path $(readlink -m -- "$path")"
  done
  section closed
  # shellcheck disable=SC2086 # a list
  closed "$user" $sandboxed 2>/dev/null
  section dropins
  for folder in /usr/lib/systemd/system /run/systemd/system "${unit_file%/*}"; do
    grep -shE "^($sandbox_keys|SupplementaryGroups) *=" "$folder/${unit_file##*/}.d"/*.conf
  done
}

describe_limits() {
  section memory
  grep -E '^(MemTotal|MemAvailable):' /proc/meminfo
  section files
  sed -n 's/^Max open files  *[^ ]*  *\([^ ]*\).*/\1/p' /proc/1/limits
}

describe_addresses() {
  section addresses
  if command -v ip >/dev/null; then
    ip -o addr show | while read -r _ name family address _; do
      case $family in
        inet*) echo "$name $address" ;;
      esac
    done
  else
    before=
    while read -r first second _; do
      case $first in
        '|--') before=$second ;;
      esac
      case "$first $second" in
        "/32 host") echo "- $before" ;;
      esac
    done </proc/net/fib_trie
    while read -r address _ _ _ _ name; do
      echo "$name $(echo "$address" | sed 's/..../&:/g;s/:$//')"
    done </proc/net/if_inet6 2>/dev/null
  fi
}

describe_names() {
  section names
  # All at once: a name server that is down takes seconds for each.
  [ -z "$names" ] || for host_name in $names; do
    echo "$host_name $(timeout 8 getent ahosts "$host_name" | while read -r address _; do
      printf '%s ' "$address"
    done)" &
  done | sort
  section hosts
  for host_name in $names; do
    grep -niwF -e "$host_name" /etc/hosts 2>/dev/null
  done | sort -un
  [ -z "$names" ] || sed -n 's/^#.* \(\/etc\/cloud\/templates\/[a-z.]*\).*/0:\1/p' /etc/hosts
}

describe_restrictions() {
  section firewalls
  print_firewalls
  section proxies
  systemctl show-environment 2>/dev/null | sed -n 's/^\([a-zA-Z]*_[pP][rR][oO][xX][yY]\)=.*/\1/p'
  section fapolicyd
  systemctl is-active fapolicyd 2>/dev/null
  section selinux
  cat /sys/fs/selinux/enforce 2>/dev/null
}

# A package that was removed leaves its settings, but not its hook's program.
describe_needrestart() {
  [ -x /usr/lib/needrestart/apt-pinvoke ] || return 0
  section needrestart
  grep -shE '^[^#/]*Post-Invoke.*needrestart' /etc/apt/apt.conf.d/*
  grep -shE '^[^#]*(nrconf.{1,2}(restart|defno|ui_mode)|etcd)' /etc/needrestart/needrestart.conf /etc/needrestart/conf.d/*.conf
  section libraries
  grep -s -m 1 -oE '/lib[^/]*[.]so' "/proc/$pid/maps"
}

user=$1
listening=$2
names=$3
needed=$4
optional=$5
sandboxed=$6
sandbox_keys=$7
ask_systemd 2>/dev/null
basics
[ "$pid" = 0 ] || {
  section flags
  print_safe "$(tr '\0' '\n' 2>/dev/null <"/proc/$pid/cmdline")"
}
describe_programs
describe_listeners
describe_addresses
describe_names
describe_restrictions
describe_needrestart
describe_system
describe_foreign_files
describe_data
describe_disks
describe_sandbox
describe_limits
exit 0
