#!/bin/sh
# A function that asks another installation's etcd for its version, as the user `nobody`.

# $1 a binary on the host; prints its version. A script is not run: it might do anything.
version_of() {
  case $1 in
    /*/etcd) ;;
    *) return ;;
  esac
  [ "$(head -c 4 -- "$1" 2>/dev/null)" = "$(printf '\177ELF')" ] || return
  setpriv --reuid=65534 --regid=65534 --clear-groups --no-new-privs timeout 2 /proc/self/fd/8 --version \
    8<"$1" 2>/dev/null </dev/null | sed -n 's/^etcd Version: /version=/p'
}
