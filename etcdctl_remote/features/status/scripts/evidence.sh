#!/bin/sh
# Print what may explain why a member does not serve: its unit's state and options, and the state of some files.
# Arguments: $1 its unit, or nothing; $2 a pattern of the options whose values may leave the host; $3 its data directory,
# or nothing for a member that works; $4 the paths that its log names, one a line; $5 its process id, or 0; then the
# files that it loads.
# Writes: nothing.

. lib/as_user.sh
. lib/holders.sh
. lib/holds.sh
. lib/section.sh

# Of a variable only the name is printed, and of an option that is not listed only that it has a value.
print_options() {
  grep -Hn '' -- "$@" /dev/null |
    sed -E -e ':a' -e '/\\$/{N;s/\\\n[^:]*:[0-9]+:/ /;ta' -e '}' \
      -e '/^[^:]*:[0-9]+:[[:blank:]]*[A-Z][A-Za-z]+[[:blank:]]*=/!d' \
      -e 's/^([^:]*:[0-9]+:)[[:blank:]]*([A-Za-z]+)[[:blank:]]*=[[:blank:]]*/\1\2=/' -e 's/[[:space:]]+$//' \
      -e "/^[^:]*:[0-9]+:($shown)=/b" \
      -e 's/^([^:]*:[0-9]+:Environment=)["'\'']?([A-Za-z0-9_]+=).*/\1\2.../' \
      -e '/^[^:]*:[0-9]+:Environment=[A-Za-z0-9_]+=[.]{3}$/!s/^([^:]*:[0-9]+:[A-Za-z]+=).+/\1.../'
}

# $1 a unit's file. Prints its flags if `deploy` has written it.
print_own_flags() {
  grep -q ETCDCTL_REMOTE_DIGEST= -- "$1" && sed -nE 's/^ *"?(--[^"\\]*[^"\\ ])"?( \\)?$/\1/p' -- "$1"
}

# systemd complains of a line when it loads the unit, which may be long before the last start. And a step that fails
# before etcd runs is not always found under the unit's name.
print_complaints() {
  edited=$(stat -L -c %Z -- "$@" | sort -n | tail -n 1)
  timeout 2 journalctl -q --no-pager -o cat -p warning -n 200 --since "@$edited" _PID=1 "UNIT=$service" | grep '^/'
  timeout 2 journalctl -q --no-pager -o cat -p err -n 20 "INVOCATION_ID=$(systemctl show -p InvocationID --value -- "$service")" |
    sed -n 's/^[^ ]*[.]service: //p' | head -n 1
}

print_last_ready() {
  timeout 2 journalctl -q --no-pager -r -o short-unix -n 20000 -u "$service" |
    sed -n '/ready to serve client requests/{s/ .*//p;q;}'
}

# $1 a process id
print_if_holder() {
  ! holds_database "$1" || echo "$1"
}

# $1 a path. Prints the first folder on the way to it that etcd's user cannot enter, or else the last entry that exists.
describe_path() {
  rest=${1#/}
  reached=
  verdict=open
  while [ -n "$rest" ] && [ -e "$reached/${rest%%/*}" ]; do
    reached=$reached/${rest%%/*}
    rest=${rest#"${rest%%/*}"}
    rest=${rest#/}
    if [ -d "$reached" ] && [ -n "$user" ] && ! as_user "$user" test -x "$reached"; then
      verdict=closed
      break
    fi
  done
  mounted=$(findmnt -n -O ro -o TARGET -T "${reached:-/}" | head -n 1)
  echo "$verdict|$(stat -L -c '%U:%G|%a' -- "${reached:-/}")|$mounted|${reached:-/}|$1"
}

# $1 an offset in the database, $2 the bytes of the number there
number_at() {
  (read_bytes "$database" "$1" "$2") | od -An "-tu$2"
}

# Prints the name and the entry of the database's first bucket, which has the alarms. See `etcd/files/bbolt.py`.
print_first_bucket() {
  database=$data/member/snap/db
  page_size=$(($(number_at 24 4)))
  meta=0
  [ "$(number_at 64 8)" -gt "$(number_at $((page_size + 64)) 8)" ] || meta=$page_size # the later transaction
  page=$(($(number_at $((meta + 32)) 8) * page_size))
  [ "$(number_at $((page + 8)) 2)" -ne 1 ] || page=$(($(number_at $((page + 24)) 8) * page_size)) # from a branch to its leaf
  length=$(($(number_at $((page + 24)) 4) + $(number_at $((page + 28)) 4)))
  (read_bytes "$database" $((page + 16 + $(number_at $((page + 20)) 4))) "$length") | head -c 4096 | base64 -w0
}

# Prints, for each thread that sleeps in the kernel, its id, how often it has slept, where, and the file that its system
# call names. Go's idle threads wait for each other, for timers or for the network, and are left out.
print_waits() {
  for thread in "/proc/$pid"/task/*; do
    place=$(cat "$thread/wchan")
    case $place in
      0 | '' | *futex* | *ep_poll* | *epoll* | *nanosleep*) continue ;;
    esac
    read -r _ first_argument _ <"$thread/syscall"
    sleeps=$(sed -n 's/^voluntary_ctxt_switches:[[:space:]]*//p' "$thread/status")
    echo "${thread##*/} $sleeps $place $(readlink "/proc/$pid/fd/$(printf %d "${first_argument:--1}")" | head -n 1)"
  done
}

# A thread counts if it is still in the same sleep a moment later.
print_lasting_waits() {
  before=$(print_waits)
  [ -n "$before" ] || return 0
  sleep 0.2
  print_waits | grep -Fx -- "$before"
}

# etcd tries its database's lock again and again, so no thread sleeps on it.
print_other_lockers() {
  while read -r _ kind _ _ locker _; do
    [ "$kind" != FLOCK ] || [ "$locker" = "$pid" ] || print_if_holder "$locker"
  done </proc/locks
}

describe_unit() {
  section unit
  systemctl show -p LoadState -p ActiveState -p SubState -p Result -p NeedDaemonReload -- "$service"
  section complaints
  print_complaints "$@"
  section ready
  print_last_ready
  section holders
  each_etcd_process print_if_holder
  user=$(systemctl show -p User --value -- "$service")
  id -- "$user" >/dev/null || user=
  [ -z "$user" ] || user=$user:$(systemctl show -p Group -p SupplementaryGroups --value -- "$service" | tr -s ' \n' ::)
  user=$(echo "$user" | sed 's/::*/:/g; s/:$//')
}

exec 2>/dev/null
service=$1
shown=$2
data=$3
named=$4
pid=$5
shift 5
user=
unit_files=
variable_files=
program=
own_flags=
if [ -n "$service" ]; then
  unit_files=$(systemctl show -p FragmentPath --value -- "$service" && systemctl show -p DropInPaths --value -- "$service")
  variable_files=$(systemctl show -p EnvironmentFiles --value -- "$service" | sed 's/ (ignore_errors=.*//')
  program=$(systemctl show -p ExecStart --value -- "$service" | sed -n 's/^{ path=\([^ ]*\) .*/\1/p')
  section options
  # shellcheck disable=SC2086 # a list
  print_options $unit_files
  own_flags=$(print_own_flags "$(echo "$unit_files" | head -n 1)")
  section flags
  printf '%s\n' "$own_flags"
fi
section changed
# shellcheck disable=SC2046,SC2086 # lists
stat -L -c '%.3Z %n' -- $unit_files $variable_files $program $(printf '%s\n' "$own_flags" | sed -n 's/^--[a-z-]*-file=//p') "$@"
[ -n "$data" ] || exit 0
# shellcheck disable=SC2086 # a list
[ -z "$service" ] || describe_unit $unit_files
section waits
[ "$pid" = 0 ] || print_lasting_waits
section lockers
[ "$pid" = 0 ] || print_other_lockers
section bucket
(print_first_bucket)
echo
section paths
printf '%s\n' "$named" | while IFS= read -r path; do
  [ -z "$path" ] || describe_path "$path"
done
exit 0
