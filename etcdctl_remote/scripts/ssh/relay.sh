#!/bin/bash
# Carry a TCP connection over standard input and output, where sshd forbids forwarding.
# Arguments: $1 the address, $2 the port.
# Writes: nothing.

exec 4<>"/dev/tcp/$1/$2" || exit 1
cat <&4 & answers=$!
cat >&4
kill "$answers"
