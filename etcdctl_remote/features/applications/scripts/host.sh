#!/bin/sh
# Print the clock, the addresses and the listeners of an application's host.
# Arguments: none.
# Writes: nothing.

. lib/section.sh

section clock
date +%s
section network
ip -o addr show
if command -v ss >/dev/null; then
  section listeners
  ss -Hltnp
fi
