#!/bin/sh
# Stop a unit, and wait until it has stopped.
# Arguments: $1 the unit.
# Writes: stops the unit.

exec systemctl stop "$1"
