#!/bin/sh
# Write standard input to a file of root's; the old file stays until the sum is verified.
# Arguments: $1 the file, $2 a temporary name beside it, $3 the SHA-256, $4 KiB to come.
# Writes: that file.
#
# Exit 28: no room. Exit 65: what arrived is not what was sent.
# The file is not synced: it is an archive that the next step removes, and that is sent again after a power cut.

. lib/durable.sh
. lib/room.sh
. lib/sweep.sh

set -eu
umask 077
trap 'rm -f -- "$2"' EXIT
trap 'trap "" HUP INT TERM; exit 143' HUP INT TERM
trap '' PIPE
[ -d "${1%/*}/" ] || (
  umask 022
  durable_mkdir "${1%/*}"
)
sweep "${1%/*}"
cat >"$2" || {
  rm -f -- "$2"
  require_room "$4" "${1%/*}/"
  exit 1
}
checksum=$(sha256sum <"$2")
[ "${checksum%% *}" = "$3" ] || {
  echo "the file arrived with a wrong checksum: sha256 ${checksum%% *}" >&2
  exit 65
}
chmod -- 0644 "$2"
mv -fT -- "$2" "$1"
! command -v restorecon >/dev/null || restorecon -- "$1"
