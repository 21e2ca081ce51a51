#!/bin/sh
# Write the files of a trial start, and run `install/trial.sh`.
# Arguments: the three of `install/trial.sh`; then the entries of `lib/write.sh`; a tar on standard input.
# Writes: that directory and that unit; both are removed at the end.

. lib/write.sh

place=$1
unit=$2
unit_file=$3
shift 3
receive "$@"
put_in_place "$@"
sh -c "$(cat install/trial.sh)" sh "$place" "$unit" "$unit_file"
