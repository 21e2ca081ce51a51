#!/bin/sh
# Print files of at most 1 MiB as `name|base64`: certificates and keys, for `certs.restore --from-hosts`.
# Arguments: $1 a directory; then names in it.
# Writes: nothing.

cd "$1" || exit 1
shift
for f do
  [ ! -f "$f" ] || [ "$(stat -L -c %s "$f")" -gt 1048576 ] || { printf '%s|' "$f"; base64 -w0 <"$f"; echo; }
done
