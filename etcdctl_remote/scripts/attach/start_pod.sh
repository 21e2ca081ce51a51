#!/bin/sh
# Have kubelet start a static pod again, by moving its manifest back.
# Arguments: $1 the manifest, $2 where it is.
# Writes: renames the manifest.

[ ! -e "$1" ] || exit 0
mv -T -- "$2" "$1" && sync -d -- "${1%/*}" "${2%/*}"
