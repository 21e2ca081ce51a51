#!/bin/sh
# Functions that print the free space and the missing mounts of `$data` and `$wal`.

. lib/log_files.sh
. lib/unmounted.sh

# $1 the directory of the log's files, unless it is our own.
# One `df` gives both sections, each with the columns of `df -P`. The log is listed if a disk is three quarters full.
disks() {
  space=''
  inodes=''
  while read -r source size used free full total taken left share mount; do
    space="$space$source $size $used $free $full $mount$nl"
    inodes="$inodes$source $total $taken $left $share $mount$nl"
  done <<EOF
$(df -k --output=source,size,used,avail,pcent,itotal,iused,iavail,ipcent,target -- "$data" ${wal:+"$wal"} ${1:+"$1"} 2>/dev/null)
EOF
  section disk
  printf %s "$space"
  section inodes
  printf %s "$inodes"
  case $space in
    *' 7'[5-9]'% /'* | *' '[89][0-9]'% /'* | *' 100% /'*)
      section 'log files'
      print_log_files "${1:-${wal:-$data/member}/wal}"
      ;;
  esac
}

# Mounts that systemd knows but has not mounted, at and above the directories of a member whose log is missing; and
# `unlinked` if only the link to an adopted log is.
unmounted() {
  set -- "${wal:-$data/member}"/wal/*.wal
  [ ! -e "$1" ] || return 0
  set -- "$wal"/*.wal
  [ -z "$wal" ] || [ ! -e "$1" ] || [ -e "$wal/wal" ] || echo unlinked
  unmounted_above "$data" ${wal:+"$wal"}
}
