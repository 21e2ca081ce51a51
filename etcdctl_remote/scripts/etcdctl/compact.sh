#!/bin/sh
# Compact etcd's history. A revision that is compacted already is no error.
# Arguments: etcdctl with its endpoint and certificates, and `compact` with its arguments.
# Writes: compacts the history.

. lib/login.sh
log_in "$@"
said=$("$@" 2>&1 >/dev/null) && exit 0
case $said in
  *"required revision has been compacted"*) exit 0 ;;
esac
printf '%s\n' "$said" >&2
exit 1
