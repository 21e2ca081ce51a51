#!/bin/sh
# Stop the unit around a container. It is not killed, because that would end only the engine's client.
# Arguments: $1 the unit, $2 `docker` or `podman`, $3 the container if its name is known.
# Writes: stops both.

systemctl stop --job-mode=ignore-requirements "$1" || exit
systemctl reset-failed "$1" 2>/dev/null
# The container is gone by now, unless the unit does not pass signals on.
[ -z "$3" ] || "$2" stop "$3" >/dev/null 2>&1
exit 0
