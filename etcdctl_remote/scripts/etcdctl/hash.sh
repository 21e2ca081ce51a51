#!/bin/sh
# Print the hash of a member's keys and their history, once it has applied all that was acknowledged.
# Arguments: $1 the revision, or 0 for the newest; then etcdctl with its endpoint and certificates.
# Writes: nothing.
#
# The read only makes the member catch up. It fails under the alarm CORRUPT, where the hash is needed most.

. lib/login.sh
log_in "$@"

revision=$1
shift
"$@" get etcdctl-remote --limit=1 >/dev/null 2>&1
exec "$@" --command-timeout=600s endpoint hashkv --rev="$revision" -w json
