#!/bin/sh
# Have kubelet start a static pod again, by moving its manifest back.
# Arguments: $1 the manifest, $2 where it is.
# Writes: renames the manifest.

. lib/durable.sh

[ ! -e "$1" ] || exit 0
durable_move "$2" "$1"
