#!/bin/sh
# Print the version of the etcd that a unit starts, when no member can be asked.
# Arguments: $1 the unit's user, $2 the program.
# Writes: nothing.

. lib/as_user.sh

as_user "$1" "$2" --version
