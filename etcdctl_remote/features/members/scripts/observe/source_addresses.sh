#!/bin/sh
# Print the address from which this host connects to each peer.
# Arguments: the peers' addresses.
# Writes: nothing.

for peer; do
  ip -o route get "$peer" | sed -n 's/.* src \([^ ]*\).*/\1/p'
done
