#!/bin/sh
# Print the end of a container's log, each line after its time.
# Arguments: $1 the number of lines, $2 `follow` or nothing, $3 `docker` or `podman`, $4 the container.
# Writes: nothing.

exec "$3" logs --timestamps --tail "$1" ${2:+--follow} "$4" 2>&1
