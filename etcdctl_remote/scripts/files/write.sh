#!/bin/sh
# Make directories, write files, then switch links: each atomically.
# Arguments: the entries of `lib/write.sh`; a tar on standard input.
# Writes: those directories, files and links; removes old generations of certificates.

. lib/write.sh

receive "$@"
put_in_place "$@"
