#!/bin/sh
# Print what root sees of another installation's data, and the mounts above it that are not mounted.
# Arguments: $1 its data directory, $2 its `wal-dir` or nothing.
# Writes: nothing.

. lib/holds.sh
. lib/section.sh
. lib/unmounted.sh

data=$1
wal=
log_directory=$2
section data
data_holds
section unmounted
unmounted_above "$data" ${log_directory:+"$log_directory"}
exit 0
