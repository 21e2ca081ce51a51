#!/bin/sh
# Print all that a plan needs to know of a host, in sections: unit, process, data, files, and the member's own
# answers.
# Arguments: those of `lib/layout.sh`; $1 `yes` to ask etcd or `no`, followed by `,gzip` to compress the answer if the
# host can; $2 etcd's user, $3 the endpoint, $4 the time for one call of etcdctl; then the paths to describe.
# Writes: nothing.
#
# Our installed unit says where things are; the arguments count only without one. Only the endpoint is taken from
# the process, which may not have been restarted yet. An intruder in etcd could forge what the process says, so
# that never names what root runs or removes, and it goes through `print_safe`.
#
# This runs before each member's turn, so what the shell can do itself starts no program.

. lib/as_owner.sh
. lib/basics.sh
. lib/client.sh
. lib/disk.sh
. lib/foreign.sh
. lib/holders.sh
. lib/host_activity.sh
. lib/installed_unit.sh
. lib/listens.sh
. lib/login.sh
. lib/next_start.sh
. lib/paths.sh
. lib/places.sh
. lib/start_sources.sh
. lib/layout.sh

# The paths. etcd answers nothing before it is ready, so only a ready one is asked, in parallel with the rest. The first
# call has standard error to itself, and the others wait in a pipe: output written at once would mix.
answer() {
  case $ask$unit in
    yes*ActiveState=active*)
      ask_etcd status endpoint status >&2 &
      ask_members | {
        describe_host "$@"
        cat
      }
      ;;
    *) describe_host "$@" ;;
  esac
  wait
  section end
}

# etcd 3.4 lists members from memory. So there, and if the version is unknown, `endpoint health` makes a linearizable
# read too; a denial by etcd's auth does not fail it.
ask_members() {
  case $program in
    "$releases"/v3.4.*) ;;
    "$releases"/v*)
      ask_etcd members member list
      return
      ;;
  esac
  ask_etcd read endpoint health | {
    ask_etcd members member list
    cat
  }
}

# $1 the name of the section; then etcdctl's arguments
ask_etcd() {
  name=$1
  shift
  output=$(
    log_in "--key=$config/$current/etcdctl.key"
    as_client "$config/$current" "$etcdctl" --endpoints="$endpoint" --command-timeout="$time_limit" \
      --dial-timeout="$time_limit" -w json "$@" 2>&1
  )
  code=$?
  case $nl$output in
    *"$nl@@"*) output= ;;
  esac
  printf '\n@@%s\n%s\n%s\n' "$name" "$code" "$output"
}

# The paths. A shutdown is looked for near the end, so that this fact is recent even on a slow host.
describe_host() {
  basics
  if [ -n "$installed" ]; then
    describe_installation
  else
    section foreign
    others_etcd 2>/dev/null
  fi
  [ -z "$places" ] || (
    number=0
    each_line "$places" place_holds
  )
  disks ''
  section unmounted
  [ ! -L "$config/$marker" ] || unmounted
  describe_loading
  [ "$pid" = 0 ] || describe_process
  describe_dropins
  [ $# = 0 ] || describe_paths "$@"
  section around
  host_activity 2>/dev/null
  section sources
  start_sources 2>/dev/null
}

describe_installation() {
  section stray
  print_stray_process "$unit"
  section installed
  printf '%s\n' "data=$data" "wal=$wal" "config=$config" "etcdctl=$etcdctl" "endpoint=$endpoint" \
    "token=$token" "members=$members" "by=$overriding_dropin"
  if { read -r heading <"${unit_file%/*}/etcd-backup.timer"; } 2>/dev/null; then
    case $heading in
      *etcdctl-remote*) section scheduled ;;
    esac
  fi
  section missing
  for path in "${etcdctl%ctl}" "$etcdctl"; do
    runs "$path" || printf '%s\n' "$path"
  done
  for path in ca.crt peer-ca.crt server.crt server.key peer.crt peer.key etcdctl.crt etcdctl.key; do
    [ -s "$config/$current/$path" ] || printf '%s\n' "$config/$current/$path"
  done
  if [ -n "$service" ]; then
    section 'old unit'
    print_safe "$service"
  else
    section start
    next_start 2>/dev/null
  fi
}

# The sizes of the files that a starting member reads. An empty database already has 16 MiB.
describe_loading() {
  case $unit in
    *ActiveState=activating*)
      section takes
      find "$data/member/snap" -maxdepth 1 -type f \( ! -name db -o -size +17M \) -printf '%s\n' 2>/dev/null
      ;;
  esac
}

describe_process() {
  section state
  if read -r stat </proc/"$pid"/stat; then
    stat=${stat##*) }
    print_safe "${stat%% *}"
  fi 2>/dev/null
  section flags
  print_safe "$flags"
}

trap - HUP INT TERM PIPE
ask=$1
user=$2
endpoint=$3
time_limit=$4
etcdctl=$bin/etcdctl
pki=${current%/*}
shift 4

choose_unit
ask_systemd
read_unit
find_dropins
find_places
flags=''
[ -n "$service" ] || where_it_listens "$pid" "$endpoint"

pack='cat'
case $ask in
  *,gzip) command -v gzip >/dev/null && pack=gzip ;;
esac
if [ $pack = gzip ]; then
  answer "$@" | gzip
else
  answer "$@"
fi
exit 0
