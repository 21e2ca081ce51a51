#!/bin/sh
# A function that asks the package managers about a file.

# $1 a file: whether a package owns it. dpkg may know it without the leading /usr.
owned() {
  dpkg-query -S -- "$1" || dpkg-query -S -- "${1#/usr}" || rpm -qf -- "$1"
} >/dev/null 2>&1
