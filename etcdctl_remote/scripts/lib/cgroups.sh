#!/bin/sh
# A function that finds the cgroups whose limits apply to a process, in either version of cgroups.

# $1 a process id, $2 a controller. Prints the directory of its cgroup, and then those above it.
cgroups_of() {
  cgroup=$(sed -n "s|^[0-9]*:\(.*,\)\?$2\(,.*\)\?:/|/sys/fs/cgroup/$2/|p" "/proc/$1/cgroup")
  cgroup=${cgroup:-$(sed -n 's|^0::|/sys/fs/cgroup|p' "/proc/$1/cgroup")}
  while [ "${cgroup#/sys/fs/cgroup}" != "$cgroup" ]; do
    printf '%s\n' "$cgroup"
    cgroup=${cgroup%/*}
  done
}
