#!/bin/sh
# Start the backup service without waiting for it.
# Arguments: $1 the service.
# Writes: starts the service.

exec systemctl start --no-block "$1"
