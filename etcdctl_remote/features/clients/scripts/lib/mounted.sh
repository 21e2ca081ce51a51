#!/bin/sh
# Functions that find a client's files in containers. One that mounts `current` keeps the directory which that link
# named when it started.

# Print the source and the mount point of each mount, from one process of each mount namespace.
mounts() {
  listed=
  stat -L -c '%i %n' /proc/[0-9]*/ns/mnt | sort -n | while read -r namespace link; do
    [ "$namespace" != "$listed" ] || continue
    sed -E 's/^([^ ]+ ){3}([^ ]+ [^ ]+).*/\2/' "${link%/ns/mnt}/mountinfo" || continue
    listed=$namespace
  done
} 2>/dev/null

# $1 a client's directory; the output of `mounts` on standard input. Print the name of each earlier set that is
# mounted, unless another user than root can change it.
mounted_sets() {
  sed -nE 's,^[^ ]*/([0-9a-f]{16}|mounted\.[0-9A-Za-z]{12}) .*,\1,p' | sort -u | while read -r name; do
    [ "$name" != "$(readlink -- "$1/current")" ] || continue
    [ ! -d "$1/$name" ] || find "$1/$name" -maxdepth 0 -type d -user root ! -perm /022 -printf '%f\n'
  done
}
