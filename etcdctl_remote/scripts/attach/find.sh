#!/bin/sh
# Print every process, unit, static pod and container that may be an etcd: a section for each, with lines of `key=base64`.
# The section `network` has the host's addresses, as plain text.
# Arguments: $1 the directory of the operator's units; then the manifests to look for.
# Writes: nothing.

. lib/etcd_processes.sh
. lib/say.sh
. lib/section.sh

secret='(PASSWORD|SECRET|TOKEN|ACCESS_KEY|ETCDCTL_USER)[A-Z_]*'

# Empties the variables that are named like secrets, quoted or not. No task needs them, and sudo may record our output.
without_secrets() {
  sed -E -e 's/("[A-Z0-9_]*'"$secret"')=([^"\\]|\\.)*/\1=/g' -e "s/($secret)=[^ \"\\]*/\\1=/g"
}

# $1 a process id. Adds its service to `services`.
describe_process() {
  database=$(find "/proc/$1/fd" -lname '*/member/snap/db*' -printf '%l' -quit)
  [ -n "$database" ] || return 0
  section "process $1"
  printf %s "$database" | say database
  say words <"/proc/$1/cmdline"
  say status <"/proc/$1/status"
  say cgroup <"/proc/$1/cgroup"
  readlink -n "/proc/$1/cwd" | say cwd
  grep -zE '^(ETCD_|ETCDCTL_REMOTE_DIGEST=)' "/proc/$1/environ" | grep -zv '^[^=]*PASSWORD' | say environment
  services="$services $(sed -n 's|.*/\([A-Za-z0-9_.@-]*[.]service\)$|\1|p' "/proc/$1/cgroup")"
}

# A stopped member has no process, and its unit may have any name.
list_services() {
  for service in $services; do
    echo "$service"
  done
  systemctl list-units --all --plain --no-legend '*etcd*.service' | sed 's/ .*//'
  grep -lsE '^[^#]*[/= ]etcd( |$)' "$units"/*.service /lib/systemd/system/*.service | sed 's|.*/||'
}

# A file of variables is read by systemd as root, too.
describe_service() {
  shown=$(systemctl show -p Id -p MainPID -p User -p WorkingDirectory -p ExecStart -p Environment -p EnvironmentFiles \
    -p FragmentPath -p DropInPaths -- "$1") || return 0
  section "unit $1"
  printf %s "$shown" | without_secrets | say show
  printf '%s\n' "$shown" | sed -n 's/^EnvironmentFiles=\(.*\) (ignore_errors=.*/\1/p' | while IFS= read -r file; do
    [ ! -f "$file" ] || timeout 5 cat -- "$file" | grep -vE "^[^=]*$secret=" | say "file $file"
  done
}

# $1 the engine
describe_containers() {
  for container in $(timeout 10 "$1" ps -a --no-trunc --format '{{.ID}} {{.Image}} {{.Names}} {{.Command}}' | sed -n '/etcd/s/ .*//p'); do
    section "container $1 $container"
    timeout 10 "$1" inspect "$container" | without_secrets | say inspect
  done
}

exec 2>/dev/null
units=$1
shift
services=
section network
ip -o addr show
cat /proc/sys/net/ipv[46]/ip_nonlocal_bind
each_etcd_process describe_process
for manifest; do
  [ -f "$manifest" ] || continue
  section "pod $manifest"
  say manifest <"$manifest"
done
for service in $(list_services | sort -u); do
  describe_service "$service"
done
# A question would start a Docker that is stopped, and make an unused Podman create its storage.
if systemctl is-active -q docker.service snap.docker.dockerd.service; then
  describe_containers docker
fi
if [ -d /var/lib/containers/storage/libpod ]; then
  describe_containers podman
fi
exit 0
