#!/bin/sh
# Have `install/trial.sh` start a copy of another tool's unit, with `attach/trial_etcd.sh` in the place of etcd.
# Print the files that hold the unit's settings. The exit codes are named in `plan/steps/next_start.py`.
# Arguments: $1 the trial's directory, $2 its unit, $3 the member's unit, $4 its data directory, $5 the directory of the
# operator's units; then the entries of `lib/write.sh`; a tar on standard input.
# Writes: that directory and the trial's unit; both are removed at the end.

. lib/edited_unit.sh
. lib/write.sh

# $1 an exit code, $2 the reason
end_trial() {
  rm -rf -- "$trial"
  printf '%s\n' "$2" >&2
  exit "$1"
}

property() {
  systemctl show -p "$1" --value -- "$service"
}

print_unit() {
  if [ -n "$outdated" ]; then
    print_unit_files "$service"
  else
    systemctl cat -- "$service" 2>/dev/null
  fi | one_setting_a_line "$service"
}

# In the unit's files, an empty value drops the earlier ones, and `-` makes a file optional.
list_required_files() {
  if [ -z "$outdated" ]; then
    systemctl show -p ExecStartPre -p ExecStart -p ExecStartPost -p EnvironmentFiles -- "$service" |
      sed -nE 's/^(EnvironmentFiles=|Exec\w+=\{ path=)(\/[^ *?]+) ([(]|;.*)ignore_errors=no.*/\2/p'
    return
  fi
  for key in ExecStartPre ExecStart ExecStartPost EnvironmentFile; do
    tac "$trial/unit" | sed -nE "/^$key=\$/q; s/^$key=[+!]*(\\/[^ *?%]+)( .*)?\$/\\1/p"
  done
}

# The commands around etcd are not run, so they are only looked for.
require_files() {
  for required in $(list_required_files); do
    [ -e "$required" ] || end_trial 1 "it requires $required, which does not exist"
  done
}

# A process does not show what its config file said when it started.
require_same_data() {
  open=$(find "/proc/$(property MainPID)/fd" -lname '*/member/snap/db' -printf '%l' -quit 2>/dev/null)
  if [ -e "$open" ] && [ -e "$data/member/snap/db" ] && [ ! "$open" -ef "$data/member/snap/db" ]; then
    end_trial 1 "its data-dir is now $data, but the member runs with ${open%/member/*}"
  fi
}

# The trial has a network of its own, so it is told where etcd could listen. Nothing means anywhere.
print_addresses() {
  grep -qsx 1 /proc/sys/net/ipv4/ip_nonlocal_bind || grep -s -B 1 'host LOCAL' /proc/net/fib_trie
}

# Prints nothing unless the command only starts etcd: anything else must not run beside the member.
print_trial_command() {
  folder='(/[[:alnum:]_./-]*/)?'
  shell="$folder(ba|da)?sh +-e?c +[\"']"
  harmless="(exec|$folder(env|nice|ionice)|-[cn]? ?-?[0-9]+|\\w+=[^ ]*) +"
  start=$(grep '^ExecStart=' "$trial/unit" | tail -n 1)
  case $start in
    *[\;\&\|\<\>]*) return ;;
  esac
  printf '%s\n' "$start" | sed -nE "s#^ExecStart=-?($shell)?($harmless)*#&\\n#
    s#\\n(${folder}etcd([ \"']|\$))#/bin/sh $trial/play $trial \\1#p"
}

# $1 the output of a trial that has failed. The copy runs no `ExecStartPre`, and has other credentials than the member.
# Prints the file that it has missed, if the member has got that file in one of these ways.
print_prepared_file() {
  missed=$(printf '%s\n' "$1" | sed -nE 's/.*open (\/[^ :]+): (no such file|permission denied).*/\1/p' | head -n 1)
  [ -n "$missed" ] && [ -e "/proc/$(property MainPID)/root$missed" ] || return 0
  case $missed in
    "/run/credentials/$service"/*) [ -z "$has_credentials" ] || echo "$missed" ;;
    *) [ -e "$missed" ] || [ -z "$(property ExecStartPre)" ] || echo "$missed" ;;
  esac
}

trial=$1
trial_unit=$2
service=$3
data=$4
units=$5
shift 5
receive "$@"
put_in_place "$@"
set +e
{
  property EnvironmentFiles | sed '/etcdctl-remote.first-start/d; s/ (ignore_errors=.*//'
  property FragmentPath
  property DropInPaths
} | tr '\n' ' '
load_state=$(property LoadState)
[ "$load_state" = loaded ] || end_trial 1 "systemd reports it as $load_state"
shown=$(systemctl show -p Names -p FragmentPath -p DropInPaths -p NeedDaemonReload -- "$service")
outdated=
! is_edited "$service" || outdated=yes
print_unit >"$trial/unit"
require_files
require_same_data
! grep -qE '^(DynamicUser=(yes|true|on|1)|Root(Directory|Image)=.)' "$trial/unit" || end_trial 84 "it has a dynamic user or its own root"
print_trial_command | grep . >>"$trial/last" || end_trial 84 "its command does more than start etcd"
print_addresses >"$trial/addresses"
account=$(sed -n 's/^User=//p' "$trial/unit" | tail -n 1)
chown -- "${account:-root}" "$trial/config" "$trial/addresses" || end_trial 1 "its user $account does not exist"
has_credentials=$(grep -lE '^(Load|Set|Import)Credential\w*=.' "$trial/unit")
output=$(sh -c "$(cat install/trial.sh)" sh "$trial" "$trial_unit" "" 2>&1)
result=$?
prepared=$(print_prepared_file "$output")
[ "$result" = 0 ] || [ -z "$prepared" ] || end_trial 84 "only a real start provides $prepared"
# Of the journal, only the lines of this start count.
[ "$result" = 0 ] || end_trial "$result" "$(printf '%s\n' "$output" | tac | sed '/^Starting /,$d' | tac)"
[ "$outdated" != yes ] || exit 85
