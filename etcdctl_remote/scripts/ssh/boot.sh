#!/bin/sh
# Begin every command: read its script from standard input, and run it.
# Arguments: $1 a line to print first on both outputs, $2 the size of the script in bytes, $3 how sudo is asked;
# then what `ssh/before_sudo.sh` adds, if it ran.
# Writes: what the script writes.
#
# The script runs in a subshell, so that an `exec` or a kill in it still gives 128+N. These lines are joined into
# one word that any login shell reads alike: they must hold no single quote, backslash or exclamation mark.
# shellcheck disable=SC2034 # the script reads the variables

umask 022
cd /
asks=$3
stdin=$4
stdout=$5
login=$6
echo "$1"
echo "$1" >&2
(eval "$(dd bs="$2" count=1 iflag=fullblock status=none)")
exit $?
