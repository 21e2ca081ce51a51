#!/bin/sh
# A function that removes a path as root.

. lib/durable.sh

# $1 a path in a directory that root owns. Root takes over another user's directory before it touches anything in it.
take_away() {
  if [ -d "$1" ] && [ ! -L "$1" ] && [ ! -O "$1" ]; then
    chown 0:0 -- "$1" && chmod 700 -- "$1" && sync_paths "$1" || return
  fi
  durable_clear "$1"
}
