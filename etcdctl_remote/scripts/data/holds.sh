#!/bin/sh
# Print what a member's directories hold.
# Arguments: $1 the data directory, $2 that of the log or nothing.
# Writes: nothing.

. lib/holds.sh

data=$1
wal=$2
data_holds
