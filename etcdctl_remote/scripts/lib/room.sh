#!/bin/sh
# A function that checks free space.

# $1 KiB; then directories. Ends the script with 28 if the file system of one has less than that free for users.
require_room() {
  kib=$1
  shift
  df -Pk -- "$@" | while read -r _ _ _ free _ mount; do
    case $free in
      *[!0-9]*) continue ;;
    esac
    [ "$free" -ge "$kib" ] || {
      echo "$mount has $free KiB free, $kib KiB are needed" >&2
      exit 28
    }
  done || exit 28
}
