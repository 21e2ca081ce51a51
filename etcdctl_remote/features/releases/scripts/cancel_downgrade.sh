#!/bin/sh
# Cancel a downgrade, if one is enabled.
# Arguments: etcdctl with its endpoint and certificates.
# Writes: cancels the downgrade in etcd.

. lib/login.sh
log_in "$@"
status=$("$@" endpoint status -w json) || exit
case $status in
  *'"enabled":true'*) exec "$@" downgrade cancel >/dev/null ;;
esac
