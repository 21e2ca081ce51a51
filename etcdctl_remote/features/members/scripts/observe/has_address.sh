#!/bin/sh
# Print `absent` if the host does not have an address.
# Arguments: $1 the address.
# Writes: nothing.

ip -o addr show to "$1" | grep -q . || echo absent
