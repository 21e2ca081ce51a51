#!/bin/sh
# Print the id of a unit's main process: 0 if it has none, and nothing if systemd does not answer.
# Arguments: $1 the unit.
# Writes: nothing.

systemctl show -p MainPID --value -- "$1" 2>/dev/null || :
