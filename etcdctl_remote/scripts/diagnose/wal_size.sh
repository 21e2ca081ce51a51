#!/bin/sh
# Print the time, and list the files of a write-ahead log.
# Arguments: $1 its directory.
# Writes: nothing.

. lib/log_files.sh

date +%s
print_log_files "$1"
