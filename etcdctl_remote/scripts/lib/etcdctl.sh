#!/bin/sh
# Functions for scripts that run the installed etcdctl.

# $1 the path of etcdctl
require_installed() {
  [ -x "$1" ] || { echo "etcd is not installed here: run deploy" >&2; exit 127; }
}

# Sets `at` to the client URL of the running member; empty if none runs. It differs from the inventory's until a restart.
where_it_listens() {
  pid=$(systemctl show -p MainPID --value etcd.service 2>/dev/null)
  at=$(tr '\0' '\n' 2>/dev/null <"/proc/${pid:-0}/cmdline" | sed -n 's/^--listen-client-urls=\(https:[^,]*\).*/\1/p')
}
