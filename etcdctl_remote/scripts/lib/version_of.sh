#!/bin/sh
# Functions that ask another installation's etcd for its version, as the user `nobody`.

# $1 a binary on the host; prints its version. A script is not run: it might do anything.
version_of() {
  case $1 in
    /*/etcd) ;;
    *) return ;;
  esac
  [ -f "$1" ] && [ "$(head -c 4 -- "$1" 2>/dev/null)" = "$(printf '\177ELF')" ] || return
  setpriv --reuid=65534 --regid=65534 --clear-groups --no-new-privs timeout 2 /proc/self/fd/8 --version \
    8<"$1" 2>/dev/null </dev/null | sed -n 's/^etcd Version: /version=/p'
}

# $1 a process id, or 0; $2 the program of its next start. Prints that one's version, unless the process runs it.
# Under an emulator the process has another program, and nothing can be told.
print_if_program_replaced() {
  [ "$1" != 0 ] && [ ! "/proc/$1/exe" -ef "$2" ] || return 0
  case $(readlink "/proc/$1/exe") in
    */etcd | */'etcd (deleted)') version_of "$2" | sed "s|^version=|next-version=|" ;;
  esac
}
