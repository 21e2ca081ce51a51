#!/bin/sh
# Ask etcd a question.
# Arguments: etcdctl with its endpoint and certificates, and a sub-command that only reads.
# Writes: nothing.

. lib/login.sh
log_in "$@"
exec "$@"
