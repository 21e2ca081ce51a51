#!/bin/sh
# Print both ends of the connections to a port, with their processes.
# Arguments: $1 the port.
# Writes: nothing.
. lib/sockets.sh
sockets "$1"
