#!/bin/sh
# Print what earlier runs have left on this host: the certificates in use, a restore's note, and the last change.
# Arguments: $1 the link to the certificates, $2 the note's file, $3 the record's file, $4 the lock.
# Writes: nothing.
#
# It also prints who holds the lock. That comes first: a run that ends meanwhile has then recorded its end. The lock
# is not tried, because that could keep a run from taking it.

. lib/section.sh

section lock
if [ -f "$4" ] && { read -r holder && read -r process; } <"$4" && [ "/proc/$process/fd/9" -ef "$4" ]; then
  printf '%s\n' "$holder"
fi
section certificates
readlink -- "$1"
section note
[ ! -f "$2" ] || head -c 2048 -- "$2"
section record
[ ! -f "$3" ] || head -c 262144 -- "$3"
