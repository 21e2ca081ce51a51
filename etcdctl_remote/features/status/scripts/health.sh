#!/bin/sh
# Print the member's health and, if it is healthy, its status.
# Arguments: $1 etcdctl, $2 the endpoint by the inventory, which the running member's replaces; then flags, and
# `endpoint`.
# Writes: nothing.

. lib/etcdctl.sh
. lib/login.sh
. lib/section.sh

# Never fall back on the loopback: clients cannot reach a member whose host has lost its address.
has_address() {
  :
}

# $1 a URL. etcdctl retries a refused connection until its timeout, which helps only if a process is about to listen.
is_deserted() {
  [ "$(systemctl show -p MainPID --value etcd.service 2>/dev/null)" = 0 ] || return
  listeners=$(ss -Hltn "sport = :${1##*:}" 2>/dev/null) && [ -z "$listeners" ]
}

log_in "$@"

require_installed "$1"
program=$1
own=$(own_endpoint "$2")
shift 2
set -- "$program" "$own" "$@"
if is_deserted "$own"; then
  set -- "$@" --command-timeout=200ms
fi
"$@" health || exit
section status
"$@" status 2>/dev/null || :
