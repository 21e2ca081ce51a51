#!/bin/sh
# Change the members, and try again each second while etcd answers with an error that passes by itself.
# Arguments: $1 the words of that error, $2 the seconds to try; then etcdctl with its endpoint and certificates,
# and the sub-command.
# Writes: what the sub-command changes in etcd.

. lib/login.sh
log_in "$@"
passing=$1
left=$2
shift 2
until said=$("$@" 2>&1); do
  case $said in
    *"$passing"*) ;;
    *) left=0 ;;
  esac
  [ "$left" -gt 0 ] || {
    printf '%s\n' "$said" >&2
    exit 1
  }
  left=$((left - 1))
  sleep 1
done
