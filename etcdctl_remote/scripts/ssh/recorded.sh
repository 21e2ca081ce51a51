#!/bin/sh
# Print whether sudo records the input or the output of commands.
# Arguments: none.
# Writes: nothing.

. lib/recorded.sh

recorded
