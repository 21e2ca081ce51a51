#!/bin/sh
# Succeed if etcd accepts writes.
# Arguments: etcdctl with its endpoint and certificates.
# Writes: an entry in etcd's log; no key.
#
# No key has a revision below 0, so the put never happens. etcd refuses the transaction all the same while it
# accepts no writes.

. lib/login.sh
log_in "$@"
printf 'mod("etcdctl-remote") < "0"\n\nput etcdctl-remote x\n\n\n' | "$@" txn >/dev/null
