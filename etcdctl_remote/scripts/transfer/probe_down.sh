#!/bin/sh
# Print zeros, for the laptop to time their arrival.
# Arguments: $1 how many bytes.
# Writes: nothing.

head -c "$1" /dev/zero
