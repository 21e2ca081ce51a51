#!/bin/sh
# Continue only if no run is at work here, and make the next one wait. It runs before the listeners of `check`,
# which takes no lock.
# Arguments: $1 the file that commands under way hold, $2 the lock, $3 what is done; then the arguments of the
# script that follows.
# Writes: a line in $1.
#
# Exit 75: a run has the lock. Exit 76: another command is under way. A run tries the lock for a second, so this
# short test does not block a run.

. lib/lock_files.sh

open_both "$1" "$2"
flock -n 9
alone=$?
flock -n 8 || exit_locked "$2"
exec 8>&-
[ $alone = 0 ] || tell "$1"
printf '%s %s %s\n' "$self" "$self" "$3" >"$1"
shift 3
