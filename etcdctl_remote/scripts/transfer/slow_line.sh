#!/bin/sh
# Tell `lib/compressed.sh` in the script that follows how slow the line is.
# Arguments: $1 the bytes a second; then those of that script.
# Writes: nothing.

export LINE_SPEED="$1"
shift
