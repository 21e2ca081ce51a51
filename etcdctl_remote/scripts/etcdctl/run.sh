#!/bin/sh
# Run what the operator typed for the task `etcdctl`.
# Arguments: $1 `own` if $3 is the endpoint by the inventory, which the running member's then replaces; $2
# etcdctl; then its arguments.
# Writes: what the operator's sub-command writes.

. lib/etcdctl.sh

endpoint=$1; shift
require_installed "$1"
if [ "$endpoint" = own ]; then
  where_it_listens
  [ -z "$at" ] || { program=$1; shift 2; set -- "$program" "--endpoints=$at" "$@"; }
fi
exec "$@"
