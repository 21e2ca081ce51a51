#!/bin/sh
# Download the URL on standard input as the user `nobody`, and keep the file as `files/upload.sh` does.
# Arguments: those of `files/upload.sh`.
# Writes: that file.
#
# The URL may hold a login, so curl and wget get it on their standard input too. Whatever goes wrong ends in a wrong
# checksum, after five minutes at most. No release has 256 MiB.

unprivileged() {
  [ ! -O / ] || set -- setpriv --reuid=65534 --regid=65534 --clear-groups --no-new-privs "$@"
  { said=$(timeout --foreground 300 "$@" 2>&1 >&3 9>&-) || printf '%s\n' "${said:-it took too long}" >&2; } 3>&1
}

IFS= read -r url
if command -v curl >/dev/null; then
  printf 'url = "%s"\n' "$url" | unprivileged curl --disable --config - --silent --show-error --fail --location \
    --globoff --proto =http,https --connect-timeout 10 --speed-time 10
elif command -v wget >/dev/null; then
  printf '%s\n' "$url" | unprivileged wget --input-file=- --output-document=- --no-verbose --auth-no-challenge \
    --tries=1 --timeout=10
else
  echo "it has neither curl nor wget" >&2
fi | head -c 268435456 | sh -c "$(cat files/upload.sh)" sh "$@"
