#!/bin/sh
# Fill the small disk under the folder $1 with a file named $2, but for $3 KiB.

size=$(df -Pk "$1" | awk 'NR==2 {print $2}')
test "$size" -lt 4194304 || { echo "$1 is no small disk of the lab ($size KiB)" >&2; exit 1; }
dd if=/dev/zero of="$1/$2" bs=64k 2>/dev/null
free=$(df -Pk "$1" | awk 'NR==2 {print $4}')
have=$(stat -c %s "$1/$2"); keep=$((have / 1024 + free - $3))
test "$keep" -gt 0 && truncate -s "${keep}K" "$1/$2"; true
