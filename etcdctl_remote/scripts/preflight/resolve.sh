#!/bin/sh
# Print the addresses of names.
# Arguments: the names.
# Writes: nothing.

for name; do
  timeout 8 getent ahosts "$name"
done
exit 0
