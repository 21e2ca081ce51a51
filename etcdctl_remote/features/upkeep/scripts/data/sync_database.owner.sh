#!/bin/sh
# The owner's part of `data/sync_database.sh`.
# Arguments: $1 the directory `member`.
# Writes: nothing new; flushes a directory to the disk.

. lib/durable.sh

sync_paths "$1/snap"
