#!/bin/sh
# A function that removes a path as root.

# $1 a path in a directory that root owns. Root takes over another user's directory before it touches anything in it.
take_away() {
  [ ! -d "$1" ] || [ -L "$1" ] || [ -O "$1" ] || { chown 0:0 -- "$1" && chmod 700 -- "$1"; } || return
  if mountpoint -q -- "$1"; then
    find "$1" -mindepth 1 -delete
  else
    rm -rf -- "$1"
  fi
}
