#!/bin/sh
# Print TCP connections, and what the kernel knows of each if `ss` is installed.
# Arguments: $1 a pattern for lines of /proc/net/tcp, $2 the destination port.
# Writes: nothing.

cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | grep -E "$1"
ss -Hnti state established "( dport = :$2 )" 2>/dev/null
exit 0
