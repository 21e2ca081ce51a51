#!/bin/sh
# Functions that print what each of `$places` holds; etcd starts with the first. Need `lib/basics.sh`.

# $1 a data directory, $2 that of the log. Adds them to the places, unless they are there already; the first
# place is also `data` and `wal`. A link or a bind mount can give the inventory's directories, `$inventory_data` and `$inventory_wal`,
# a second name. They are one place, under the inventory's name.
place() {
  [ ! "$1" -ef "$inventory_data" ] || set -- "$inventory_data" "$2"
  [ ! "$2" -ef "$inventory_wal" ] || set -- "$1" "$inventory_wal"
  if [ -z "$places" ]; then
    data=$1
    wal=$2
  fi
  case "$nl$places$nl" in
    *"$nl$1|$2$nl"*) ;;
    *) places=$places${places:+$nl}$1\|$2 ;;
  esac
}

# $1 a drop-in: the directories that its own command line gives etcd
dropin_dirs() {
  dropin_text=$(cat -- "$1" 2>/dev/null)
  case $dropin_text in
    *ExecStart*--data-dir=*) ;;
    *) return ;;
  esac
  overriding_dropin=$1
  data=''
  wal=''
  set -f
  for word in $dropin_text; do
    word=${word#[\"\']}
    word=${word%[\"\']}
    case $word in
      ExecStart=*)
        data=''
        wal=''
        ;;
      --data-dir=*)
        data=${word#*=}
        data=${data%/}
        ;;
      --wal-dir=*)
        wal=${word#*=}
        wal=${wal%/wal}
        ;;
    esac
  done
  set +f
}

place_holds() {
  data=${1%%|*}
  wal=${1#*|}
  number=$((number + 1))
  section "place $number"
  printf '%s\n' "data=$data" "wal=$wal"
  data_holds
  if [ -n "$wal" ] && leads_away_from_log "$wal/wal"; then
    echo "log bare" # a new log is not the member's
  fi
}
