#!/bin/sh
# Print the path of the host's etcdctl, if it has one.
# Arguments: $1 the directory of etcd's own program, or nothing.
# Writes: nothing.

if [ -x "$1/etcdctl" ]; then
  printf '%s\n' "$1/etcdctl"
else
  command -v etcdctl || :
fi
