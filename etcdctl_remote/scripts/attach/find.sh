#!/bin/sh
# Print every process, unit, static pod and container that may be an etcd: a section for each, with lines of `key=base64`.
# The sections `network` and `volumes` are plain text.
# Arguments: $1 the directory of the operator's units, $2 the names of more units; then the manifests to look for,
# kubeadm's first.
# Writes: nothing.

. lib/as_user.sh
. lib/edited_unit.sh
. lib/etcd_processes.sh
. lib/say.sh
. lib/section.sh

secret='(PASSWORD|SECRET|TOKEN|ACCESS_KEY|ETCDCTL_USER)[A-Z_]*'

# Empties the variables that are named like secrets, quoted or not. No task needs them, and sudo may record our output.
without_secrets() {
  sed -E -e 's/("[A-Z0-9_]*'"$secret"')=([^"\\]|\\.)*/\1=/g' -e "s/($secret)=[^ \"\\]*/\\1=/g" \
    -e 's/(--(agent-)?token|-secret-key)[= ][^ "]*/\1=/g'
}

# For a file of variables. The cluster's token is only a name, which all members must share.
without_secret_lines() {
  sed -E -e '/^ETCD_INITIAL_CLUSTER_TOKEN=/b' -e "/^[^=]*$secret=/d"
}

# $1 a process id. Adds its service to `services`.
describe_process() {
  database=$(find "/proc/$1/fd" -lname '*/member/snap/db*' ! -lname '*/db/etcd-tmp/*' -printf '%l' -quit)
  [ -n "$database" ] || return 0
  section "process $1"
  printf %s "$database" | say database
  if [ ! "/proc/$1/root/" -ef / ] || grep -q kubepods "/proc/$1/cgroup"; then
    echo yes | say contained
  fi
  if [ -e "/proc/$1/root$database" ] && [ ! "/proc/$1/root$database" -ef "$database" ]; then
    echo yes | say own_mounts
  fi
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
  {
    grep -lsE '^[^#]*[/= ]etcd( |$)' "$units"/*.service /lib/systemd/system/*.service
    grep -lsE '^[^#]*(docker|podman)' "$units"/*.service /run/systemd/generator/*.service
    for service in $more_units; do
      ls "$units/$service" "/lib/systemd/system/$service" "/usr/local/lib/systemd/system/$service"
    done
  } | sed 's|.*/||'
}

# $1 the beginning of a line in `$shown`
word_after() {
  printf '%s\n' "$shown" | sed -n "s/^$1\\([^ ]*\\).*/\\1/p"
}

# $1 a unit's program. If it is a script, prints the lines that call a container engine.
print_engine_lines() {
  [ "$(as_user "${unit_user:-0}" head -c 2 -- "$1")" = '#!' ] || return 0
  as_user "${unit_user:-0}" sed -e ':a' -e '/\\$/{N;s/\\\n/ /;ba' -e '}' -- "$1" | grep -E '^[^#]*(docker|podman)'
}

# $1 the unit of `$shown`. Prints what decides its next start, if its files differ from what systemd has loaded.
# A file may quote a secret in more ways than systemd does.
print_edited_settings() {
  is_about_etcd "$1" && is_edited "$1" || return 0
  print_unit_files "$1" | one_setting_a_line "$1" |
    grep -E '^(User|Group|SupplementaryGroups|(Working|State|Configuration)Directory|Environment(File)?|ExecStart(Pre)?|ExecStop(Post)?)=' |
    sed "s/%%/%_/g; s/%H/$(uname -n)/g; s/%m/$(cat /etc/machine-id)/g; s/%_/%%/g" |
    sed -E -e "s/($secret=|-token[= ]|-secret-key[= ])(\"[^\"]*\"|'[^']*')/\\1/g" -e "s/('[A-Z0-9_]*$secret=)[^']*'/\\1' /g"
}

list_variable_files() {
  printf '%s\n' "$shown" | sed -n 's/^EnvironmentFiles=\(.*\) (ignore_errors=.*/\1/p'
  printf '%s\n' "$edited" | sed -n 's/^EnvironmentFile=-\?//p'
}

# $1 an `EnvironmentFile=`, which may be a pattern. systemd reads it as root, too.
describe_variable_file() (
  pattern=$1
  IFS=
  # shellcheck disable=SC2086 # a pattern
  set -- $pattern
  [ ! -f "$1" ] || timeout 5 sed -e '' -- "$@" | without_secret_lines | say "file $pattern"
)

describe_variable_files() {
  list_variable_files | while IFS= read -r file; do
    describe_variable_file "$file"
  done
  printf '%s\n' "$shown" "$engine_lines" "$edited" | grep -oE -e '--env-file[= ]/[^ ]+' | sed 's/^--env-file.//' | while IFS= read -r file; do
    as_user "${unit_user:-0}" grep '^ETCD_' -- "$file" | without_secret_lines | say "env-file $file"
  done
}

# $1 the unit of `$shown`
is_about_etcd() {
  # shellcheck disable=SC2086 # lists
  printf '%s\n' $services $more_units | grep -qxF -- "$1" || printf '%s\n' "$shown" "$engine_lines" | grep -qi etcd
}

# Other applications have secrets under any name. So a unit that does not mention etcd is left out, unless it starts a
# container that was defined elsewhere. Its variables then stay on the host.
describe_service() {
  shown=$(systemctl show -p Id -p LoadState -p MainPID -p ActiveState -p UnitFileState -p User -p WorkingDirectory -p ExecStart -p Environment \
    -p EnvironmentFiles -p FragmentPath -p DropInPaths -p ExecStartPre -p ExecStop -p ExecStopPost \
    -p Group -p SupplementaryGroups -p Names -p NeedDaemonReload -p StateDirectory -p ConfigurationDirectory -- "$1") || return 0
  unit_user=$(word_after User=)
  engine_lines=$(print_engine_lines "$(word_after 'ExecStart={ path=')")
  if ! is_about_etcd "$1"; then
    printf '%s\n' "$shown" "$engine_lines" | grep -qE '(docker|podman).* (start|up)( |$)' || return 0
    shown=$(printf '%s\n' "$shown" | grep -v '^Environment')
  fi
  section "unit $1"
  printf %s "$shown" | without_secrets | say show
  [ -z "$engine_lines" ] || printf %s "$engine_lines" | without_secrets | say script
  edited=$(print_edited_settings "$1")
  [ -z "$edited" ] || printf %s "$edited" | without_secrets | say edited
  describe_variable_files
  rancher_config=/etc/rancher/${1%%[-.]*}/config.yaml
  [ ! -d "${rancher_config%/*}" ] || grep -hs data-dir "$rancher_config" "$rancher_config".d/*.y*ml | say config
}

# $1 the engine
describe_containers() {
  for container in $(timeout 10 "$1" ps -a --no-trunc --format '{{.ID}} {{.Image}} {{.Names}} {{.Command}}' | sed -n '/etcd/s/ .*//p'); do
    section "container $1 $container"
    timeout 10 "$1" inspect "$container" | without_secrets | say inspect
  done
  section "volumes $1"
  volumes=$(timeout 10 "$1" volume ls -q)
  # shellcheck disable=SC2086 # a list
  [ -z "$volumes" ] || timeout 10 "$1" volume inspect $volumes \
    --format '{{.Name}}|{{.Driver}}|{{.Mountpoint}}|{{index .Options "type"}}|{{index .Options "device"}}'
}

# $1 kubeadm's manifest. kubelet reads every file beside it whose name has no leading dot.
describe_other_manifests() {
  number=0
  for file in "${1%/*}"/*; do
    [ "$file" != "$1" ] || continue
    [ -f "$file" ] || continue
    grep -qE 'name"?: *.?etcd\b' -- "$file" || continue
    section "manifest $((number += 1))"
    printf %s "$file" | say path
    without_secrets <"$file" | say manifest
  done
}

exec 2>/dev/null
units=$1
more_units=$2
shift 2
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
[ $# = 0 ] || describe_other_manifests "$1"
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
