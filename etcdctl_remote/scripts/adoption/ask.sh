#!/bin/sh
# Ask the member of another installation with its own etcdctl, as its own user; and look for the keys of its CAs.
# Arguments: $1 etcd's process id, $2 its data directory by its settings; then files to look for, up to `--`; then
# etcdctl with its endpoint and certificates.
# Writes: nothing.
#
# A login with an unknown name fails only if etcd's auth is on. etcd 3.4 has no `auth status`.

. lib/as_process.sh
. lib/section.sh

pid=$1 data=$2; shift 2
section data
for open in /proc/"$pid"/fd/*; do [ ! "$open" -ef "$data/member/snap/db" ] || echo open; done
section exist
while [ "$1" != -- ]; do
  [ ! -f "$1" ] || printf '%s\n' "$1"
  shift
done
shift
call() {
  name=$1; shift
  out=$(as_process "$pid" timeout 20 "$@" --dial-timeout=3s --command-timeout=3s -w json 2>&1 </dev/null)
  code=$?
  section "$name"; printf '%s\n' "$code" "$out" | grep -v '^@@'
}
call status "$@" endpoint status
call read "$@" endpoint health
call members "$@" member list
call login "$@" --user=etcdctl-remote-probe:none member list
