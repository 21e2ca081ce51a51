#!/bin/sh
# Have etcd change its members, or defragment; the answer is dropped.
# Arguments: etcdctl with its endpoint and certificates, and the sub-command.
# Writes: what the sub-command changes in etcd.

. lib/login.sh
log_in "$@"
exec "$@" >/dev/null
