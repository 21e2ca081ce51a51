#!/bin/sh
# Continue only if this run holds the lock. It runs before every script that writes as root under the lock.
# Arguments: $1 the file that commands under way hold, $2 the lock, $3 its holder, $4 what is done, $5 `ends` if
# our parent is the `timeout` that ends us; then the arguments of the script that follows.
# Writes: a line in $1.
#
# Exit 75: the lock is free, or another run has it. A check or the next holder takes $1 for a moment only, so it
# is waited for.

. lib/lock.sh

umask 077
exec 9>>"$1"
umask 022
flock -w 5 -s 9 || exit_locked "$2"
{ ! flock -n -s 7; } 7<"$2" || {
  echo lost >&2
  exit 75
}
read -r _holder <"$2"
[ "$_holder" = "$3" ] || exit_locked "$2"
read -r _self _ </proc/self/stat
_process=$_self
[ -z "$5" ] || _process=$PPID
printf '%s %s %s\n' "$_self" "$_process" "$4" >&9
shift 5
