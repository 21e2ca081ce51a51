#!/bin/sh
# Print which version of the package etcd-server the host's mirror offers.
# Arguments: $1 the version that the host has, or nothing; $2 `refresh` to update the package lists first, or nothing.
# Writes: apt's package lists, with `refresh`.

. lib/section.sh

export LC_ALL=C
section manager
command -v apt-get >/dev/null || {
  for other in dnf yum zypper; do
    command -v $other >/dev/null && echo $other && break
  done
  exit 0
}
echo apt
[ -z "$2" ] || {
  section failed
  apt-get update -q 2>&1 | grep -E '^(E|W): ' | head -n 1
}
build=$(apt-cache policy etcd-server | sed -n 's/^ *Candidate: \([0-9]\)/\1/p')
section build
printf '%s\n' "$build"
! dpkg --compare-versions "$build" gt "$1" || section newer
