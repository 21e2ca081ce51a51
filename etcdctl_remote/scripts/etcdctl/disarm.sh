#!/bin/sh
# Disarm etcd's alarms. etcdctl disarms all at once, so it exits with 65 if one is raised that has to stay.
# Arguments: $1 the kind of alarm that has to stay, or nothing; then etcdctl with its endpoint and certificates.
# Writes: disarms the alarms.

. lib/login.sh
log_in "$@"
never=$1
shift
raised=$("$@" alarm list) || exit
case $raised in
  '') exit 0 ;;
  *alarm:"${never:-none}"*)
    printf '%s\n' "$raised" >&2
    exit 65
    ;;
esac
"$@" alarm disarm >/dev/null
