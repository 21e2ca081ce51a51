#!/bin/sh
# Run the operator's command, and print its output.
# Arguments: $1 the command, $2 a file of root's for the output.
# Writes: that file, and what the command writes.
#
# A package manager must not be killed half-way, so the command has its own session and outlives our connection. The
# shell above it keeps descriptor 9, for which the next run waits (`lock/under.sh`); daemons that it starts do not.

(umask 077 && : >"$2") || exit 1
cd / && export HOME=/root DEBIAN_FRONTEND=noninteractive
# shellcheck disable=SC2016 # the inner shell expands it
setsid sh -c '(exec sh -c "$1" 9>&-); exit $?' sh "$1" </dev/null >>"$2" 2>&1 &
{ echo "$! $! the command of reboot --run" >&9; } 2>/dev/null
tail -n +1 -s 0.2 -f --pid=$! -- "$2"
wait $!
