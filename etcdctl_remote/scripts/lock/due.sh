#!/bin/sh
# Continue only if it is not too late; exit 79 otherwise. It runs before the first writing script after a gate.
# Arguments: $1 the host's uptime, in seconds, by which it has to begin; $2 `halting` if the gate knew of a shutdown;
# then the arguments of the script that follows.
# Writes: nothing.

read -r _up _ </proc/uptime
[ "${_up%%.*}" -le "$1" ] || exit 79
if [ -e /run/systemd/shutdown/scheduled ] || [ -e /run/nologin ]; then
  [ "$2" = halting ] || exit 79
fi
shift 2
