#!/bin/sh
# A function that removes what an interrupted write left.

# $1 a directory. What a power cut leaves may hold keys. No write takes an hour, so none under way loses its files.
sweep() {
  find "$1/" -maxdepth 1 -mmin +60 \( -type d -name '.etcdctl-remote.????????????' \
    -o -type f -name '*.part-????????????' \) -exec rm -rf -- {} + 2>/dev/null || :
}
