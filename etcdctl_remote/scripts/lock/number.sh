#!/bin/sh
# Write the run's number into the lock.
# Arguments: $1 the lock, $2 the number.
# Writes: the lock.

{ read -r holder; read -r process; } <"$1"
printf '%s\n%s\n%s\n' "$holder" "$process" "$2" 1<>"$1"
