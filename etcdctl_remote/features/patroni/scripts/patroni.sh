#!/bin/sh
# Print the version of Patroni: of the one that runs, or else of the one that is installed.
# Arguments: none.
# Writes: nothing.
#
# Any user can start a process of that name, so the program runs as `nobody`.
running=$(for words in /proc/[0-9]*/cmdline; do
  tr '\0' ' ' <"$words"
  echo
done 2>/dev/null |
  sed -n 's|^[^ ]*python[0-9.]* \(/[^ ]*/patroni\) .*|\1|p' | head -n 1)
set -- timeout 20 "${running:-patroni}" --version
[ ! -O / ] || set -- setpriv --reuid=65534 --regid=65534 --clear-groups --no-new-privs -- "$@"
cd / && "$@" 2>/dev/null </dev/null | head -c 200
