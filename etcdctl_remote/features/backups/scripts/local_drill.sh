#!/bin/sh
# Test-restore a snapshot on the operator's computer, in the current directory: see `lib/drill.sh`.
# Arguments: $1 the folder of the programs, $2 what `lib/temporary_root.sh` takes, $3 bytes that have to be free, $4 the
# revision to compact to first, or 0, $5 the snapshot, whose checksum the caller checks.
# Writes: files in the current directory, which the caller removes. It also ends etcd: see `local/guard.sh`.

. lib/drill.sh

programs=$1
umask 077
require_free "$PWD" "$3"
restore_snapshot "$5" true
test_restored_data "$2" "$4"
exit 0
