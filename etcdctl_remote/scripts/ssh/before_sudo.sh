#!/bin/sh
# Run sudo, and tell the command what its input, its output and its user were before; see `lib/recorded.sh`.
# Arguments: sudo and its arguments.
# Writes: what the command writes.

exec "$@" "$(readlink /proc/$$/fd/0)" "$(readlink /proc/$$/fd/1)" "$(id -un)"
