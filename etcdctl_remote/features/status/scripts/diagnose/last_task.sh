#!/bin/sh
# Print when a task last began a command that writes on this host, in seconds since 1970; nothing if none has since the boot.
# Arguments: $1 the file in which `lock/under.sh` notes each such command.
# Writes: nothing.

[ ! -e "$1" ] || stat -c %Y -- "$1"
