#!/bin/sh
# Print the version of etcd or etcdctl, when no member can be asked.
# Arguments: $1 `USER[:GROUP]...`, $2 the program, $3 its argument for that.
# Writes: nothing.
#
# A script is never run: it may start a container, whatever its arguments are.

. lib/as_user.sh

PATH=$PATH:/usr/local/bin
program=$(command -v -- "$2") || exit 0
[ "$(as_user "$1" head -c 4 -- "$program" | tail -c 3)" = ELF ] || exit 0
as_user "$1" "$program" "$3"
