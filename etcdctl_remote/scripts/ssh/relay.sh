#!/bin/sh
# Run `ssh/relay.bash.sh`.
# Arguments: its arguments.
# Writes: nothing.

exec bash -c "$(cat ssh/relay.bash.sh)" bash "$@"
