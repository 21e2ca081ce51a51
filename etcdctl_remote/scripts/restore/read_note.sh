#!/bin/sh
# Print the beginning of the note that a restore keeps on the host; nothing if there is none.
# Arguments: $1 the note's file.
# Writes: nothing.

[ ! -f "$1" ] || head -c 200 -- "$1"
