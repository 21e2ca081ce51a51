#!/bin/sh
# Validate and enable a downgrade, unless it is enabled already.
# Arguments: $1 the target, as MAJOR.MINOR; then etcdctl with its endpoint and certificates.
# Writes: enables the downgrade in etcd.

. lib/login.sh
log_in "$@"
version=$1
shift
status=$("$@" endpoint status -w json) || exit
case $status in
  *'"enabled":true,"targetVersion":"'"$version".0'"'*) exit 0 ;;
esac
"$@" downgrade validate "$version" >/dev/null && exec "$@" downgrade enable "$version" >/dev/null
