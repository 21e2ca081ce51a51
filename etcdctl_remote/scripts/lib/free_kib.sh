#!/bin/sh
# A function that prints the KiB that are free for users.

# $1 a directory. It is entered, because uutils' `df` does not find it by a descriptor below a closed directory.
free_kib() (
  cd -- "$1" || exit
  df -Pk . | {
    read -r _
    read -r _ _ _ free _
    echo "$free"
  }
)
