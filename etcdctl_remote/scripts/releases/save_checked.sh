#!/bin/sh
# Save a snapshot on the host, check that it opens, and print it.
# Arguments: $1 a directory of root's, $2 the bytes that have to be free there; then etcdctl with its endpoint and
# certificates.
# Writes: the snapshot, removed at the end; removes those that killed runs left.
#
# The member's data may lie on the same file system, and a full one ends etcd. etcdutl opens the snapshot; 3.4 has
# none, and its etcdctl does it. We have the lock, so no run needs an older copy. Our first release kept its copy
# in /var/tmp, where other users may have files of that name.

. lib/compressed.sh
. lib/durable.sh
. lib/login.sh
log_in "$@"
own=$1
need=$2
shift 2
umask 077
durable_mkdir "$own" || exit 1
rm -rf -- "$own"/snapshot.*
find /var/tmp -maxdepth 1 -type d -user 0 -name 'etcdctl-remote-snapshot.*' -exec rm -rf -- {} + 2>/dev/null
free=$(df --output=avail -B1 -- "$own" | tail -n 1) || exit
[ "$free" -ge "$need" ] || {
  echo "$own has $free bytes free, and $need are needed" >&2
  exit 1
}
place=$(mktemp -d "$own/snapshot.XXXXXX") || exit 1
trap 'durable_remove_tree "$place"' EXIT
trap 'trap "" HUP INT TERM PIPE; exit 1' HUP INT TERM PIPE
"$@" --dial-timeout=5s --command-timeout=1h snapshot save "$place/db" >/dev/null || exit
tool=${1%ctl}utl
[ -x "$tool" ] || tool=$1
said=$("$tool" snapshot status "$place/db" 2>&1) || {
  echo "the saved snapshot cannot be read: $said" >&2
  exit 1
}
compressed <"$place/db"
