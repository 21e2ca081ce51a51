#!/bin/sh
# Run `preflight/dial.bash.sh` for a limited time.
# Arguments: $1 the seconds; then its arguments.
# Writes: nothing.

life=$1
shift
exec timeout "$life" bash -c "$(cat preflight/dial.bash.sh)" bash "$@"
