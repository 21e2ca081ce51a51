#!/bin/sh
# Ask the member of another installation with its own etcdctl, as its own user; and look for the keys of its CAs.
# Arguments: $1 etcd's process id, $2 and $3 the directories of its data and its log, by its settings; then files to look
# for, up to `--`; then etcdctl with its endpoint and certificates. On standard input: USER:PASSWORD, or nothing.
# Writes: nothing.
#
# A login with an unknown name fails only if etcd's auth is on. etcd 3.4 has no `auth status`.

. lib/as_process.sh
. lib/section.sh

call() {
  name=$1
  shift
  out=$(printf '%s\n' "$login" |
    as_process "$pid" timeout 20 sh -c "$log_in" sh "$@" --dial-timeout=3s --command-timeout=3s -w json 2>&1)
  code=$?
  section "$name"
  printf '%s\n' "$code" "$out" | grep -v '^@@'
}

pid=$1
data=$2
log=$3
shift 3
section open
for open in /proc/"$pid"/fd/*; do
  [ ! "$open" -ef "$data/member/snap/db" ] || echo database
  for file in "$log"/*.wal; do
    [ ! "$open" -ef "$file" ] || echo log
  done
done
section exist
while [ "$1" != -- ]; do
  [ ! -f "$1" ] || printf '%s\n' "$1"
  shift
done
shift
IFS= read -r login
# shellcheck disable=SC2016 # the inner shell expands it
log_in='IFS= read -r ETCDCTL_USER; [ -z "$ETCDCTL_USER" ] || export ETCDCTL_USER; exec "$@"'
call status "$@" endpoint status
call read "$@" endpoint health
call members "$@" member list
login=
call login "$@" --user=etcdctl-remote-probe:none member list
