#!/bin/sh
# Print how many microseconds standard input takes to arrive, from its first byte on.
# Arguments: none.
# Writes: nothing.

head -c 1 >/dev/null && began=$(date +%s%6N) && cat >/dev/null && echo $(($(date +%s%6N) - began))
