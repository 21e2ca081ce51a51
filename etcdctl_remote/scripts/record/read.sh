#!/bin/sh
# Print what earlier runs have left on this host: the certificates in use, a restore's note, and the last change.
# Arguments: $1 the link to the certificates, $2 the note's file, $3 the record's file.
# Writes: nothing.

. lib/section.sh

section certificates
readlink -- "$1"
section note
[ ! -f "$2" ] || head -c 2048 -- "$2"
section record
[ ! -f "$3" ] || head -c 262144 -- "$3"
