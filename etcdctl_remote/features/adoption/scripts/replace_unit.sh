#!/bin/sh
# Replace the old unit of a stopped member by ours. Safe to repeat from any point.
# Arguments: $1 the record, $2 the path of our unit.
# Writes: the same as `take_over.sh`.

. lib/adoption.sh

set -eu
trap '' HUP INT TERM PIPE
replace_unit "$1" "$2"
