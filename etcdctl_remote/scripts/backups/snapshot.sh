#!/bin/sh
# Print a snapshot of the member.
# Arguments: etcdctl with its endpoint and certificates.
# Writes: a directory with a link in /run, removed at the end.

. lib/piped.sh

place=$(mktemp -d /run/etcdctl-remote.XXXXXX) || exit 1
trap 'rm -rf -- "$place"' EXIT
trap 'trap "" HUP INT TERM PIPE; exit 1' HUP INT TERM PIPE
piped "$place" "$@"
