#!/bin/sh
# A function that streams a snapshot to standard output, so that it is never stored on the disk.

. lib/compressed.sh

# $1 where to work; then etcdctl against a member.
piped() {
  cd -- "$1" && ln -s /proc/self/fd/3 db.part || return 1
  shift
  "$@" get etcdctl-remote --limit=1 --dial-timeout=10s --command-timeout=30s >/dev/null || return 1
  "$@" --dial-timeout=5s --command-timeout=24h snapshot save db 3>&1 >&2 | compressed
}
