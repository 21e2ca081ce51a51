#!/bin/sh
# As the directory's owner: print it as an archive. Fails if a file changes meanwhile.
# Arguments: $1 the data directory.
# Writes: nothing.

tar -cSf - --numeric-owner --exclude=./lost+found -C "$1/" .
