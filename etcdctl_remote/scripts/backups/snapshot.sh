#!/bin/sh
# Print a snapshot of the member.
# Arguments: $1 a template for `mktemp`; then etcdctl with its endpoint and certificates.
# Writes: that directory with a link, removed at the end.

. lib/login.sh
. lib/piped.sh
log_in "$@"

place=$(mktemp -d -- "$1") || exit 1
shift
trap 'rm -rf -- "$place"' EXIT
trap 'trap "" HUP INT TERM PIPE; exit 1' HUP INT TERM PIPE
piped "$place" "$@"
