#!/bin/sh
# Print the processes, units and static pods that may be Patroni or kube-apiserver: a section for each, with lines of
# `key=base64`. The output may hold passwords.
# Arguments: the directories of the static pods; `--`; those of the units.
# Writes: nothing.

. lib/say.sh
. lib/section.sh

programs='patroni|kube-apiserver'

# $1 a process's folder in /proc. Adds its service to `services`.
describe_process() {
  head -zn 4 "$1/cmdline" | grep -qzE "^(.*/)?($programs)([.]py)?\$" || return 0
  section "process ${1#/proc/}"
  say words <"$1/cmdline"
  say status <"$1/status"
  readlink -n "$1/cwd" | say cwd
  grep -ziE '^(PATRONI_|SSL_CERT_|(https?|no)_proxy=)' "$1/environ" | say environment
  [ "$1/root/" -ef / ] || echo yes | say contained
  [ "$1/ns/net" -ef /proc/self/ns/net ] || echo yes | say own_network
  service=$(sed -n 's|.*/\([A-Za-z0-9_.@-]*[.]service\)$|\1|p' "$1/cgroup" | head -n 1)
  printf %s "$service" | say service
  services="$services $service"
}

# $@ the directories of the units. A unit may have any name, and an instance has no file of its own.
list_services() {
  for service in $services; do
    echo "$service"
  done
  systemctl list-units --all --plain --no-legend '*patroni*.service' | sed 's/ .*//'
  for directory; do
    grep -lsE "^[^#]*[/= ]($programs)([.]py)?( |\$)" "$directory"/*.service "$directory"/*.service.d/*.conf
  done | sed 's|[.]d/[^/]*$||; s|.*/||'
}

list_unit_files() {
  printf '%s\n' "$shown" | sed -n 's/^\(FragmentPath\|DropInPaths\)=//p' | tr ' ' '\n'
  printf '%s\n' "$shown" | sed -n 's/^EnvironmentFiles=\(.*\) (ignore_errors=.*/\1/p'
}

# $1 a path or a pattern. systemd reads these files as root, too.
describe_file() (
  pattern=$1
  IFS=
  # shellcheck disable=SC2086 # a pattern
  set -- $pattern
  [ ! -f "$1" ] || timeout 5 sed -e '' -- "$@" | say "file $pattern"
)

# $1 a unit. Only one that runs the program itself is printed: another may have started it, as sshd does.
describe_service() {
  shown=$(systemctl show -p Id -p MainPID -p ActiveState -p UnitFileState -p NeedDaemonReload -p User -p Group \
    -p SupplementaryGroups -p WorkingDirectory -p ExecStart -p Environment -p EnvironmentFiles -p FragmentPath \
    -p DropInPaths -p BindPaths -p BindReadOnlyPaths -- "$1") || return 0
  printf '%s\n' "$shown" | grep -qE "^ExecStart=.*($programs)" || return 0
  section "unit $1"
  printf %s "$shown" | say show
  list_unit_files | while IFS= read -r file; do
    describe_file "$file"
  done
}

# $1 a directory of static pods
describe_pods() {
  for manifest in "$1"/*; do
    grep -qs kube-apiserver "$manifest" || continue
    section "pod $manifest"
    say manifest <"$manifest"
  done
}

exec 2>/dev/null
services=
# shellcheck disable=SC2013 # these paths have no blanks
for process in $(grep -lsE "$programs" /proc/[0-9]*/cmdline | sed 's|/cmdline||'); do
  describe_process "$process"
done
while [ "$1" != -- ]; do
  describe_pods "$1"
  shift
done
shift
for service in $(list_services "$@" | sort -u); do
  describe_service "$service"
done
exit 0
