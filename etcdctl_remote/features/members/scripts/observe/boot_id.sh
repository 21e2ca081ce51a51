#!/bin/sh
# Print the id of this boot: it tells whether two SSH addresses reach the same machine.
# Arguments: none.
# Writes: nothing.

cat /proc/sys/kernel/random/boot_id
