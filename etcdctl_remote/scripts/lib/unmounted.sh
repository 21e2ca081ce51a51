#!/bin/sh
# A function that prints the mounts which systemd knows but has not mounted, at and above some directories.

# Directories without blanks
unmounted_above() {
  for place in $(readlink -m -- "$@"); do
    while [ "$place" != "${place%/*}" ]; do
      name=$(systemd-escape -p --suffix=mount -- "$place") || return 0
      case $(systemctl show -p LoadState -p ActiveState -- "$name") in
        *=loaded*=inactive* | *=inactive*=loaded* | *=loaded*=failed* | *=failed*=loaded*) printf '%s\n' "$name $place" ;;
      esac
      place=${place%/*}
    done
  done 2>/dev/null
}
