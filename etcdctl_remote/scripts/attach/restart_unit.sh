#!/bin/sh
# Restart a unit without waiting for it. Clients that name it in `Requires=` keep running: they have the other members.
# Arguments: $1 the unit.
# Writes: restarts the unit.

exec systemctl restart --no-block --job-mode=ignore-requirements "$1"
