#!/bin/sh
# Wait until the backup service has ended, and print its last line: it took a backup, left it to another node, or
# failed.
# Arguments: $1 the service.
# Writes: nothing.

while job=$(systemctl show -p Job --value "$1") && [ "${job:-0}" != 0 ]; do
  sleep 0.2
done
journalctl --sync 2>/dev/null
said=$(journalctl -q -t "${1%.service}" -n 1 -o cat)
[ "$(systemctl show -p Result --value "$1")" = success ] || {
  printf '%s\n' "${said:-see journalctl -u $1}" >&2
  exit 1
}
printf '%s\n' "$said"
