#!/bin/sh
# Run what the operator typed for the task `etcdctl`.
# Arguments: $1 `own` if $4 is the endpoint by the inventory, which the running member's then replaces; $2 the warning
# if that member is stopped; $3 etcdctl; then its arguments.
# Writes: what the operator's sub-command writes.

. lib/etcdctl.sh
. lib/login.sh

# $1 a property of etcd's unit
unit_property() {
  systemctl show -p "$1" --value etcd.service 2>/dev/null
}

whose=$1
stopped_warning=$2
program=$3
shift 3
log_in "$@"
require_installed "$program"
[ "$whose" = own ] || exec "$program" "$@"
if [ "$(unit_property MainPID)" = 0 ] && [ "$(unit_property LoadState)" = loaded ]; then
  printf '%s\n' "$stopped_warning" >&2
fi
own=$(own_endpoint "$1")
shift
exec "$program" "$own" "$@"
