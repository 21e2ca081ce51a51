#!/bin/sh
# Print the lines of installed packages' scripts that may touch etcd.
# Arguments: $1 the data directory.
# Writes: nothing.

. lib/packaged.sh

packaged "$1"
