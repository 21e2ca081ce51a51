#!/bin/sh
# A function for the etcd of another installation. It chooses the paths that we read, so it must gain nothing by that.

# $1 a process id; then a program, which runs as that process's user and groups
as_process() {
  ids=$(sed -n 's/^\(Uid\|Gid\):[[:space:]]*\([0-9]*\).*/\2/p' "/proc/$1/status") || return
  groups=$(sed -n 's/^Groups://p' "/proc/$1/status" | xargs | tr ' ' ,)
  shift
  setpriv --reuid="${ids%%[!0-9]*}" --regid="${ids##*[!0-9]}" --groups="${groups:-${ids##*[!0-9]}}" --no-new-privs -- \
    env -i PATH="$PATH" ETCDCTL_API=3 ETCD_UNSUPPORTED_ARCH=arm64 "$@" 9>&-
}
