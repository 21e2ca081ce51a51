#!/bin/sh
# Restart a unit without waiting for it. Clients that name it in `Requires=` keep running: they have the other members.
# Arguments: $1 the unit, $2 `reload` if systemd must first read its edited files.
# Writes: restarts the unit.

[ -z "${2-}" ] || systemctl daemon-reload || exit
exec systemctl restart --no-block --job-mode=ignore-requirements "$1"
