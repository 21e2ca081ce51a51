#!/bin/sh
# Functions for scripts that run the installed etcdctl.

. lib/listens.sh

# $1 the path of etcdctl
require_installed() {
  [ -x "$1" ] || {
    echo "etcdctl is not installed on this host: run \`deploy\` for a new cluster, or else \`status\`" >&2
    exit 127
  }
}

# $1 the flag `--endpoints=` by the inventory: prints it with the running member's URL.
own_endpoint() {
  where_it_listens "$(systemctl show -p MainPID --value etcd.service 2>/dev/null)" "${1#*=}"
  printf '%s\n' "--endpoints=$endpoint"
}
