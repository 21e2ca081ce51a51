#!/bin/sh
# Print the minor version that a stopped member's database names, such as 3.5.
# Arguments: $1 the data directory.
# Writes: nothing.
#
# The key and its value lie side by side. Free pages may still hold earlier versions, so the highest one counts.

dd if="$1/member/snap/db" bs=1M iflag=fullblock,nofollow,nonblock status=none |
  grep -aoz 'clusterVersion3[.][0-9]' | tr '\0' '\n' | sed 's/clusterVersion//' | sort | tail -n 1
