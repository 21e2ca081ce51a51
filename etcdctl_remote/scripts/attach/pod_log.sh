#!/bin/sh
# Print the end of the log of etcd's static pod.
# Arguments: $1 the number of lines, $2 `follow` or nothing.
# Writes: nothing.
#
# Each start has its own file, N.log. The cause of a crash is in the file before, and a rotation leaves N.log empty.

lines=$1
follow=$2
# shellcheck disable=SC2010,SC2046 # kubelet's names have no blanks
set -- $(ls -tr /var/log/pods/kube-system_etcd-*/etcd/*.log* 2>/dev/null | grep -v -e '[.]gz$' -e '[.]tmp$')
[ $# != 0 ] || exit 0
tail -q -n "$lines" -- "$@" | tail -n "$lines"
[ -n "$follow" ] || exit 0
shift $(($# - 1))
folder=${1%/*}
start=${1##*/}
start=${start%%[!0-9]*}
exec tail -q -n 0 -F -- "$folder/$start.log" "$folder/$((start + 1)).log" 2>/dev/null
