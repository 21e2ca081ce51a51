#!/bin/sh
# Functions that print the free space and the missing mounts of `$data` and `$wal`.

# $1 -k for space, -i for inodes
disks() { df -P "$1" -- "$data" ${wal:+"$wal"} 2>/dev/null; }
# Mounts that systemd knows but has not mounted, at and above the directories of a member whose log is missing.
unmounted() {
  set -- "${wal:-$data/member}"/wal/*.wal
  [ ! -e "$1" ] && [ -L "$config/member" ] || return 0
  # shellcheck disable=SC2086 # a path without blanks, or nothing
  for place in $(readlink -m -- "$data" $wal); do
    while [ -n "$place" ]; do
      name=$(systemd-escape -p --suffix=mount -- "$place") || return 0
      case $(systemctl show -p LoadState -p ActiveState -- "$name") in
        *=loaded*=inactive*|*=inactive*=loaded*|*=loaded*=failed*|*=failed*=loaded*) printf '%s\n' "$name $place" ;;
      esac
      place=${place%/*}
    done
  done 2>/dev/null
}
