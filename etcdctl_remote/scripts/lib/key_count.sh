#!/bin/sh
# A function that prints how many keys an etcd has at a revision, and their hash.

# $1 the revision, $2 whether to hash; then etcdctl against a member. 860 MB of small values took 12 s.
holds() {
  revision=$1
  hashed=$2
  shift 2
  set -- "$@" --command-timeout=600s
  [ -z "$hashed" ] || "$@" endpoint hashkv --rev="$revision" -w json || return
  "$@" get "" --prefix --limit=1 --keys-only --rev="$revision" -w json
}
