#!/bin/sh
# Print how many keys a member has at a revision, and their hash.
# Arguments: $1 the revision, $2 nothing for no hash; then etcdctl with its endpoint and certificates.
# Writes: nothing.

. lib/key_count.sh
. lib/login.sh
log_in "$@"

holds "$@"
