#!/bin/sh
# Print the host's own addresses, and those of a name. If /etc/hosts gives the name only a loopback address, ask DNS too.
# Arguments: $1 the name.
# Writes: nothing.

command -v ip >/dev/null || {
  echo "there is no ip command" >&2
  exit 1
}
ip -o addr show scope global | while read -r _ _ _ address _; do
  echo "own ${address%/*}"
done
found=$(timeout 5 getent ahosts "$1")
if [ -n "$found" ] && ! echo "$found" | grep -qvE '^(127\.|::1 )'; then
  timeout 2 getent -s dns ahosts "$1"
fi
echo "$found"
