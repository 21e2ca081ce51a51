#!/bin/sh
# Print the version of the etcd that a unit starts, when no member can be asked.
# Arguments: $1 the unit's `USER[:GROUP]...`, $2 the program.
# Writes: nothing.
#
# A script is never run: it may start a container, whatever its arguments are.

. lib/as_user.sh

[ "$(as_user "$1" head -c 4 -- "$2" | tail -c 3)" = ELF ] || exit 0
as_user "$1" "$2" --version
