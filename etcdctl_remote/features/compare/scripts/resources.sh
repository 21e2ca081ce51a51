#!/bin/sh
# Print two numbers: the bytes of memory in which etcd's files can stay, and the percent of one core that etcd may use.
# Arguments: $1 etcd's process id.
# Writes: nothing.
#
# A page of a file counts for the cgroup that reads it first. So the memory limits of this shell apply too.

. lib/cgroups.sh

# $1 a file, $2 a pattern for the text before a number. Prints that number. "No limit" is `max`, -1, or has more digits.
number_in() {
  [ ! -r "$1" ] || sed -n "s/^$2\([0-9]\{1,15\}\)\( .*\)\?\$/\1/p" "$1"
}

# $1 a cgroup. Lowers `memory` to what its limits leave beside its processes.
apply_memory_limits() {
  for file in memory.max memory.high memory.limit_in_bytes; do
    limit=$(number_in "$1/$file" '')
    [ -n "$limit" ] || continue
    used=$(number_in "$1/memory.stat" 'anon ')$(number_in "$1/memory.stat" 'total_rss ')
    left=$((limit - ${used:-0}))
    [ "$left" -ge "$memory" ] || memory=$left
  done
}

# $1 a cgroup. Lowers `percent` to its quota.
apply_cpu_quota() {
  quota=$(number_in "$1/cpu.max" '')$(number_in "$1/cpu.cfs_quota_us" '')
  [ -n "$quota" ] || return 0
  period=$(number_in "$1/cpu.max" '[0-9]* ')$(number_in "$1/cpu.cfs_period_us" '')
  allowed=$((100 * quota / period))
  [ "$allowed" -ge "$percent" ] || percent=$allowed
}

set -f
memory=$(($(number_in /proc/meminfo 'MemAvailable: *') * 1024))
percent=100
for group in $(cgroups_of "$1" memory) $(cgroups_of self memory); do
  apply_memory_limits "$group"
done
for group in $(cgroups_of "$1" cpu); do
  apply_cpu_quota "$group"
done
[ "$memory" -ge 0 ] || memory=0
echo "$memory $percent"
