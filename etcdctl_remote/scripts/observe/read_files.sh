#!/bin/sh
# Print files of at most 1 MiB as `name|base64`: certificates and keys, for `certs.restore --from-hosts`.
# Arguments: $1 a directory; then names in it.
# Writes: nothing.

cd "$1" || exit 1
shift
for file; do
  [ ! -f "$file" ] || [ "$(stat -L -c %s "$file")" -gt 1048576 ] || {
    printf '%s|' "$file"
    base64 -w0 <"$file"
    echo
  }
done
