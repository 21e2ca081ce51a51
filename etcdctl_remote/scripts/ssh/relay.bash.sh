#!/bin/bash
# Carry a TCP connection over standard input and output, where sshd forbids forwarding. Ends when either side closes.
# Arguments: $1 the address, $2 the port.
# Writes: nothing.
#
# A failed write does not end it: what the server sent last, such as a TLS alert, must still arrive.
# Not `wait -n`: it misses a job that ended before it was called.

exec 3<&0 4<>"/dev/tcp/$1/$2" || exit 1
cat <&4 &
answers=$!
{
  cat >&4 || cat
  kill "$answers"
} <&3 >/dev/null 2>&1 &
requests=$!
wait "$answers" 2>/dev/null
kill "$requests" 2>/dev/null
exit 0
