#!/bin/sh
# Stop etcd on a node that boots: it would wait for ever for members that are being wiped.

n=0; until systemctl list-jobs >/dev/null 2>&1; do
    n=$((n+1)); test $n -lt 300 || exit 1; sleep 0.1
done
systemctl stop --no-block etcd.service 2>/dev/null; true
