#!/bin/sh
# Start, stop or restart a container.
# Arguments: `docker` or `podman`, and its arguments.
# Writes: starts or stops the container.
#
# Podman has no daemon, so the container descends from this script. It must not inherit our lock, or end with our session.

setsid -w "$@" </dev/null >/dev/null 9>&-
