#!/bin/sh
# Print how many microseconds standard input takes to arrive, from its first byte on.
# Arguments: none.
# Writes: nothing.

head -c 1 >/dev/null && began=$(date +%s%N) && cat >/dev/null && echo $((($(date +%s%N) - began) / 1000))
