#!/bin/sh
# A function that removes what an interrupted write left.

. lib/durable.sh

# $1 a directory. Files left by a power cut may hold keys. No write takes an hour, so a running one loses no files.
sweep() {
  swept=$(find "$1/" -maxdepth 1 -mmin +60 \( -type d -name '.etcdctl-remote.????????????' \
    -o -type f -name '*.part-????????????' \) -print -exec rm -rf -- {} + 2>/dev/null) || :
  [ -z "$swept" ] || sync_paths "$1/"
}
