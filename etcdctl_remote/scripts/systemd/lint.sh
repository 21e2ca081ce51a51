#!/bin/sh
# Lint the unit on standard input. Print the lines that systemd ignores and may, and what it says of drop-ins.
# Arguments: $1 a program that may be missing as yet, $2 lines that systemd may ignore, $3 the unit's name, $4 a
# template for `mktemp`.
# Writes: that directory, removed at the end.

. lib/lint.sh

place=$(mktemp -d -- "$4") || exit 1
trap 'rm -rf -- "$place"' EXIT
trap 'trap "" HUP INT TERM PIPE; exit 1' HUP INT TERM PIPE
cat >"$place/$3" || exit 1
lint "$1" "$2" "$place/$3"
printf '%s\n' "$judged"
complaints "/$3.d/"
exit 0
