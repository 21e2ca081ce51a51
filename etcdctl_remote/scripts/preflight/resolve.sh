#!/bin/sh
# Print the addresses of names.
# Arguments: the names.
# Writes: nothing.

for name do getent ahosts "$name"; done
exit 0
