#!/bin/sh
# Cancel a downgrade, if one is enabled.
# Arguments: etcdctl with its endpoint and certificates.
# Writes: cancels the downgrade in etcd.

status=$("$@" endpoint status -w json) || exit
case $status in *'"enabled":true'*) exec "$@" downgrade cancel >/dev/null ;; esac
