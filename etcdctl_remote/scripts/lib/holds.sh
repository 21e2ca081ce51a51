#!/bin/sh
# Functions that print what `$data`, and `$wal` if it is set, hold. `$log_directory` may name another place of the log.
#
# What cannot be read is unknown, never empty. The log's first bytes are sent only where no etcd is ready, or `$config`
# does not say which member it is. Root reads, since an etcd that ran as root may have left the files; `read_bytes`
# follows no link and waits for no pipe. Every gate runs this, so it starts few programs.

. lib/etcd_files.sh
. lib/log_id.sh
. lib/moved_aside.sh

# $1 a file, $2 the offset, $3 the number of bytes. For `$(…)` only: it ends its shell.
read_bytes() {
  exec dd if="$1" skip="$2" count="$3" bs=32768 iflag=fullblock,nofollow,nonblock,skip_bytes,count_bytes status=none
}

# $1 a folder that was moved aside
print_if_data() {
  if [ -d "$1/member" ] || [ -d "$1/snap" ] || [ -d "$1/wal" ]; then
    printf 'aside %s\n' "$1"
  fi
}

# $1 a directory, $2 what it is for: `member` or `wal`
holds() {
  [ -e "$1/$2" ] || each_moved_aside "$1" print_if_data
  [ ! -L "$1" ] || set -- "$1/" "$2" # a link to nothing is absent
  seen=$(ls -A -- "$1" 2>&1) || {
    case $seen in
      *"No such file"*) echo absent ;;
      *) echo unknown ;;
    esac
    return
  }
  if has_other_files "$1" "$2"; then
    echo other
  else
    echo empty
  fi
}

unread() {
  while IFS= read -r line; do
    case $line in
      '' | *"No such file"*) ;;
      *) echo "unread $line" ;;
    esac
  done <<EOF
$1
EOF
}

# $1 the directory of a log. Prints about how many bytes the records in its first MiB have.
record_bytes() {
  set -- "$1"/*.wal
  (read_bytes "$1" 0 1048576) 2>/dev/null | tr -d '\0' | wc -c
}

# $1 a `wal-dir`. Whether the member's log still lies in the data directory, so that etcd begins a new one in $1.
# That log is out of date if a snapshot is newer, or if $1 has its entries. They take at least half of a log.
leads_away_from_log() {
  own_log=$data/member/wal
  [ -d "$own_log" ] && [ ! "$1" -ef "$own_log" ] || return 1
  [ $((2 * $(record_bytes "$1"))) -lt "$(record_bytes "$own_log")" ] || return 1
  set -- "$own_log"/*.wal
  shift $(($# - 1))
  [ -z "$(find "$data/member/snap" -name '*.snap' -newer "$1" 2>/dev/null)" ]
}

data_holds() {
  log=${log_directory:-${wal:-$data/member}/wal}
  db=$data/member/snap/db
  first=0000000000000000-0000000000000000.wal
  holds "$data" member
  [ -z "$wal" ] || holds "$wal" wal
  unread "$(ls -A -- "$data/member" "$data/member/snap" "$log" 2>&1 >/dev/null)"
  if size=$(stat -c %s -- "$db" 2>&1); then
    echo "db $size"
  else
    unread "$size"
  fi
  set -- "$log"/*.wal
  [ -e "$1" ] || return 0
  # The head of a log (sum, ids, empty snapshot) ends within 80 bytes in 3.4 to 3.7. What cannot be read counts as a record.
  # The shell drops the zeros.
  if [ $# = 1 ] && [ "$1" = "$log/$first" ] && { records=$(read_bytes "$1" 80 4016); } 2>/dev/null && [ -z "$records" ]; then
    echo "log bare"
    return 0
  fi
  printf 'log '
  log_id "$log" 2>/dev/null || echo -
  case ${unit-} in
    *ActiveState=activating*) starting=yes ;;
    *) starting= ;;
  esac
  if [ -n "${places-}$starting" ] || [ "${pid:-0}" = 0 ] || [ ! -L "${config-}/${marker-}" ] || [ ! -s "$config/$marker" ]; then
    shift $(($# - 1))
    echo "begins $(read_bytes "$1" 0 256 2>/dev/null | base64 -w0)"
  fi
}
