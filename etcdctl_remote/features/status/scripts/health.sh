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

log_in "$@"

require_installed "$1"
program=$1
own=$(own_endpoint "$2")
shift 2
set -- "$program" "$own" "$@"
"$@" health || exit
section status
"$@" status 2>/dev/null || :
