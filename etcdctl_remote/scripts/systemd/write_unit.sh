#!/bin/sh
# Write a unit: lint it beside its place, rename it into place, and load it.
# Arguments: $1 `lint`, or nothing for no lint, $2 lines that systemd may ignore, $3 the unit's name; then the
# entries of `lib/write.sh`; a tar on standard input.
# Writes: the unit; reloads systemd or enables the unit.

. lib/lint.sh
. lib/write.sh

linted=$1
ignorable=$2
name=$3
shift 3
receive "$@"
[ -z "$linted" ] || with file= lint_each "$@"
put_in_place "$@"
sh -c "$(cat systemd/load.sh)" sh "$name"
