#!/bin/sh
# Print the global addresses of a network interface.
# Arguments: $1 the interface.
# Writes: nothing.

command -v ip >/dev/null || {
  echo "there is no ip command" >&2
  exit 1
}
ip -o addr show dev "$1" scope global 2>/dev/null
exit 0
