#!/bin/sh
# As the directory's owner: print the KiB that it holds.
# Arguments: $1 the data directory.
# Writes: nothing.

du -sk --exclude=lost+found -- "$1/"
