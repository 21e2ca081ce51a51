#!/bin/sh
# Run what the operator typed for the task `etcdctl`.
# Arguments: $1 `own` if $3 is the endpoint by the inventory, which the running member's then replaces; $2
# etcdctl; then its arguments.
# Writes: what the operator's sub-command writes.

. lib/etcdctl.sh
. lib/login.sh
log_in "$@"

whose=$1
program=$2
shift 2
require_installed "$program"
[ "$whose" = own ] || exec "$program" "$@"
own=$(own_endpoint "$1")
shift
exec "$program" "$own" "$@"
