#!/bin/sh
# Print the sections of `observe/host.sh` that also describe a member which we do not manage.
# Arguments: $1 its unit, or nothing; $2 its data directory; $3 its `wal-dir`, or nothing; $4 the id of
# its process as last seen, or 0; $5 the note of an unfinished member change; $6 `wrapped` if the unit's main process
# may be another one than etcd; $7 the program that the unit starts, or nothing.
# Writes: nothing.

. lib/disk.sh
. lib/holders.sh
. lib/holds.sh
. lib/host_activity.sh
. lib/section.sh
. lib/version_of.sh

# etcd lengthens even an empty database by 16 MiB, which take no room until they are written.
database_bytes() {
  stat -c '%s %b %B' -- "$data/member/snap/db" | {
    read -r length blocks block_size || return
    written=$((blocks * block_size))
    if [ "$written" -lt "$length" ] && [ "$length" -lt $((17 << 20)) ]; then
      length=$written
    fi
    echo "$length"
  }
}

nl='
'

# $1 a process id. A member keeps running if its data is deleted, so the known process counts without a database.
take_if_member() {
  if [ "$1" = "$known_pid" ] || holds_database "$1"; then
    pid=$1
  fi
}

# The options for more properties
describe_unit() {
  unit=$(systemctl show -p LoadState -p ActiveState -p SubState -p UnitFileState -p Result -p Job -p NRestarts \
    -p FreezerState -p TimeoutStartUSec "$@" -- "$service") || exit
  printf '%s\n' "$unit"
}

describe_process() {
  [ "$pid" != 0 ] || return 0
  ticks=$(sed -nE 's/.*[)] ([^ ]+ ){19}([0-9]+).*/\2/p' "/proc/$pid/stat")
  printf '%s\n' "MainPID=$pid" "ExecMainStartTimestampMonotonic=${ticks}0000"
}

service=$1
data=$2
wal=
log_directory=$3
known_pid=$4
note=${5-}
wrapped=${6-}
program=${7-}
pid=0
each_etcd_process take_if_member

section host
uname -m
date +%s.%N
section unit
if [ -n "$service" ] && [ -z "$wrapped" ]; then
  describe_unit -p Id -p Type -p MainPID -p ExecMainStartTimestampMonotonic
  section stray
  print_stray_process "$unit"
elif [ -n "$service" ]; then
  describe_unit
  describe_process
elif [ "$pid" != 0 ]; then
  printf '%s\n' ActiveState=active SubState=running
  describe_process
fi
section state
sed -n 's/^State:.\(.\).*/\1/p' "/proc/$pid/status" 2>/dev/null
if [ -n "$log_directory" ] && leads_away_from_log "$log_directory" && [ -z "$(unmounted_above "$log_directory")" ]; then
  section 'wrong wal-dir'
  record_bytes "$log_directory"
  log_directory=
fi
section data
data_holds
disks "$log_directory"
section start
print_if_database_deleted "$pid" 2>/dev/null
if [ -n "$service" ] && [ -z "$wrapped" ]; then
  [ -n "$program" ] || program=$(readlink "/proc/$pid/exe") # a script starts it
  print_if_program_replaced "$pid" "${program% (deleted)}" 2>/dev/null
fi
section takes
database_bytes 2>/dev/null
section unmounted
unmounted
if [ -f "$note" ]; then
  section stat
  stat -c '%n|%F|%a|%U|%G' -- "$note"
  section texts
  printf '%s|%s\n' "$note" "$(base64 -w0 -- "$note")"
fi
section around
host_activity 2>/dev/null
exit 0
