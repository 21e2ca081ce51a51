#!/bin/sh
# Add entries that change nothing to etcd's log. A request for the alarms goes through it.
# Arguments: $1 how many; then etcdctl with its endpoint and certificates.
# Writes: those entries.

. lib/login.sh

left=$1
shift
log_in "$@"
while [ "$left" -gt 0 ]; do
  "$@" alarm list >/dev/null || exit
  left=$((left - 1))
done
