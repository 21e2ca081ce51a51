#!/bin/sh
# Functions that find the etcd processes which have the database in `$data` open.

. lib/etcd_processes.sh

# $1 a process id
holds_database() {
  for descriptor in "/proc/$1"/fd/*; do
    [ ! "$descriptor" -ef "$data/member/snap/db" ] || return 0
  done
  return 1
}

# $1 a process id, or 0. Says so if the database that it works with has been deleted, or replaced by another file.
# etcd replaces that file itself, in a defragmentation or by a snapshot. So it gets a second look.
print_if_database_deleted() {
  [ "$1" != 0 ] && ! holds_database "$1" || return 0
  [ -n "$(find "/proc/$1/fd" -lname '*/snap/db (deleted)')" ] || return 0
  holds_database "$1" || echo database=deleted
}

# $1 a process id, $2 another one. `su` and `runuser` may move their child out of the unit's control group.
descends_from() {
  ancestor=$1
  while [ "$ancestor" != "$2" ]; do
    read -r process_stat <"/proc/$ancestor/stat" || return 1
    process_stat=${process_stat##*) ? }
    ancestor=${process_stat%% *}
    [ "$ancestor" -gt 1 ] || return 1
  done
}

# $1 a process id
print_if_stray() {
  case $process_name in
    etcdctl | etcdutl) return ;;
  esac
  ! descends_from "$1" "$main_pid" && holds_database "$1" || return 0
  control_group=$(sed -n 's/^\(0:\|[0-9]*:name=systemd\)://p' "/proc/$1/cgroup" | tail -n 1)
  case $control_group/ in
    / | */"$unit_id"/*) ;;
    *) printf '%s\n' "StrayPID=$1" "StrayGroup=${control_group##*/}" ;;
  esac
}

# $1 what `systemctl show` has printed of a unit, with its Id, Type, ActiveState and MainPID. Names any etcd outside
# that unit which has the database open. An etcd that has told systemd that it is ready has locked the database.
print_stray_process() {
  while IFS= read -r shown_line; do
    case $shown_line in
      Type=*) unit_type=${shown_line#*=} ;;
      ActiveState=*) unit_state=${shown_line#*=} ;;
      Id=*) unit_id=${shown_line#*=} ;;
      MainPID=*) main_pid=${shown_line#*=} ;;
    esac
  done <<EOF
$1
EOF
  [ "${unit_type-}/${unit_state-}" = notify/active ] || each_etcd_process print_if_stray 2>/dev/null
}
