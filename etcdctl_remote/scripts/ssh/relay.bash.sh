#!/bin/bash
# Carry a TCP connection over standard input and output, where sshd forbids forwarding. Ends when either side closes.
# Arguments: $1 the address, $2 the port.
# Writes: nothing.
#
# A failed write does not end it: what the server sent last, such as a TLS alert, must still arrive.

exec 3<&0 4<>"/dev/tcp/$1/$2" || exit 1
{ cat >&4 || cat; } <&3 >/dev/null 2>&1 & requests=$!
cat <&4 & answers=$!
wait -n
kill "$requests" "$answers" 2>/dev/null
exit 0
