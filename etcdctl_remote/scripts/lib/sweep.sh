#!/bin/sh
# A function that removes what an interrupted write left.

# $1 a directory. Files left by a power cut may hold keys. No write takes an hour, so a running one loses no files.
sweep() {
  find "$1/" -maxdepth 1 -mmin +60 \( -type d -name '.etcdctl-remote.????????????' \
    -o -type f -name '*.part-????????????' \) -exec rm -rf -- {} + 2>/dev/null || :
}
