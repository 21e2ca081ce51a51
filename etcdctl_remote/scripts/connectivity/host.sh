#!/bin/sh
# Print what decides whether others can connect to a member: clock, addresses, listeners, limits, proxies and files.
# Arguments: $1 etcd's `USER[:GROUP]...`; $2 its process id, or 0; $3 its unit, or nothing; $4 its data directory; $5 the
# one that it had before, or nothing; then its certificates and keys.
# Writes: nothing.

. lib/etcd_view.sh
. lib/section.sh
. lib/since_start.sh

# One line for each local port and remote address, with the number of their connections.
count_connections() {
  ss -Htn state established | sed -nE 's/^ *[0-9]+ +[0-9]+ +[^ ]+:([0-9]+) +([^ ]+):[0-9]+ *$/\1 \2/p' |
    sort | uniq -c | sort -rn | head -n 200
}

# The user and the password in a proxy's URL stay on the host.
describe_process() {
  section files
  find "/proc/$pid/fd" -mindepth 1 | wc -l
  sed -n 's/^Max open files  *\([0-9]*\).*/\1/p' "/proc/$pid/limits"
  section proxies
  tr '\0' '\n' <"/proc/$pid/environ" | grep -iE '^(https?|no)_proxy=' | sed 's/=.*@/=/'
}

describe_unit() {
  unit_files=$(systemctl show -p FragmentPath -p DropInPaths -p EnvironmentFiles --value -- "$service" | sed 's/ (ignore_errors=.*//')
  [ -n "$unit_files" ] || return 0
  section limits
  # shellcheck disable=SC2086 # a list
  grep -HE '^(MemoryMax|MemoryLimit|LimitNOFILE|LimitNPROC|TasksMax) *=' $unit_files | sed 's/:/|/; s/^/limit=/'
  section proxy-files
  # shellcheck disable=SC2086 # a list
  grep -liE '^[^#]*https?_proxy=' $unit_files
}

describe_file() {
  if as_user "$user" test -r "$1"; then
    echo "readable $(stat -L -c %Y -- "$1") $(is_unchanged "$start" "$1" && echo unchanged)"
  elif [ -e "$1" ]; then
    echo denied
  else
    echo missing
  fi
}

exec 2>/dev/null
user=$1
pid=$2
service=$3
data=$4
former_data=$5
shift 5
section clock
date +%s
section network
ip -o addr show
cat /proc/sys/net/ipv[46]/ip_nonlocal_bind
if command -v ss >/dev/null; then
  section listeners
  ss -Hltnp
  section connections
  count_connections
fi
[ ! -d "/proc/$pid" ] || describe_process
[ -z "$service" ] || describe_unit
section snapshot
find "$data/member/snap" -name '*.snap' -printf 'yes\n' -quit
section former-log
[ -z "$former_data" ] || find "$former_data/member/wal" -name '*.wal' -printf 'yes\n' -quit
section states
start=$(print_start "$pid")
enter_view
for file; do
  find_file "$file"
  describe_file "$found"
done
exit 0
