#!/bin/sh
# Print the counters of the host, of etcd's process and of its cgroup, twice. Each line is a name and a number.
# Arguments: $1 the seconds between both, $2 the peer port, $3 the client port, $4 etcd's process id, unless our
# unit runs it.
# Writes: nothing.
# shellcheck disable=SC2016 # awk's variables

. lib/cgroups.sh
. lib/section.sh

# $1 a controller; then its files that hold a limit. Prints etcd's nearest cgroup with a limit, or else its own.
cgroup() {
  groups=$(cgroups_of "$pid" "$1")
  shift
  own=
  for group in $groups; do
    own=${own:-$group}
    for file; do
      grep -qsE '^[0-9]{1,15}( |$)' "$group/$file" && echo "$group" && return
    done
  done
  echo "${own:-/nonexistent}"
}

counters() {
  grep -s '' /proc/uptime /proc/meminfo /proc/stat /proc/pressure/* "/proc/$pid"/task/*/schedstat \
    "$cpu/cpu.stat" "$cpu/cpu.max" "$cpu/cpu.cfs_quota_us" "$cpu/cpu.cfs_period_us" "$memory/memory.pressure" \
    "$memory/memory.max" "$memory/memory.high" "$memory/memory.limit_in_bytes" \
    "$memory/memory.current" "$memory/memory.usage_in_bytes" | awk '
    {
      file = $0
      sub(/:.*/, "", file)
      sub(/.*\//, "", file)
      sub(/^[^:]*:/, "")
      if (file == "schedstat") {
        ran += $1
        waited += $2
      } else if (file == "stat") {
        if ($1 == "cpu") printf "steal %s\nticks %.0f\n", $9, $2 + $3 + $4 + $5 + $6 + $7 + $8 + $9
      } else if (file == "meminfo") {
        if (/^Mem/) print $1, $2
      } else if (file == "cpu.stat") {
        print
      } else if (file == "cpu.max") {
        print "cpu.cfs_quota_us", $1
        print "cpu.cfs_period_us", $2
      } else if (/^some /) {
        sub(/.*=/, "")
        print "pressure:" file, $0
      } else {
        print file, $1
      }
    }
    END { printf "ran %.0f\nwaited %.0f\n", ran, waited }'
}

# A process may give itself any name, so its fields are counted from the last parenthesis.
processes() {
  grep -s -e '^write_bytes' -e ') ' /proc/[0-9]*/stat /proc/[0-9]*/io | awk -v etcd="$pid" '
    {
      split($0, path, "/")
      id = path[3]
    }
    path[4] ~ /^io:/ {
      if (id != etcd && id in names) wrote[names[id]] += $2
      next
    }
    {
      name = $0
      sub(/^[^(]*\(/, "", name)
      sub(/\)[^)]*$/, "", name)
      gsub(/[^-A-Za-z0-9._]/, "_", name)
      sub(/.*\) /, "")
      if (id == etcd) {
        print "faults", $10
        print "stopped", $1 == "T"
      } else {
        names[id] = name
        ticks[name] += $12 + $13
      }
    }
    END { for (name in ticks) printf "ticks:%s %.0f\nwrote:%s %.0f\n", name, ticks[name], name, wrote[name] }'
  echo "blocked $(cat "/proc/$pid"/task/*/stat | grep -c ') D ')"
}

# $1 a label, $2 a filter. The name has the label, the counter, and both ends of the connection.
connections() {
  ss -Hnti state established "$2" | awk -v label="$1" '
    /^[0-9]/ {
      ends = $3 "," $4
      next
    }
    {
      for (i = 1; i <= NF; i++) {
        if ($i !~ /^(rtt|minrtt|retrans|data_segs_out|bytes_acked):/) continue
        split($i, part, "[:/]")
        counter = part[1]
        value = counter == "retrans" ? part[3] : part[2]
        if (label == "peer" || counter == "bytes_acked") print label "." counter ":" ends, value
      }
    }'
}

sample() {
  counters
  processes
  connections peer "( sport = :$1 or dport = :$1 )"
  connections client "( sport = :$2 )"
}

command -v awk >/dev/null || {
  echo "there is no awk command" >&2
  exit 1
}
pid=${4:-$(systemctl show -p MainPID --value etcd.service)}

{
  cpu=$(cgroup cpu cpu.max cpu.cfs_quota_us)
  memory=$(cgroup memory memory.max memory.high memory.limit_in_bytes)
  section first
  sample "$2" "$3"
  sleep "$1"
  section second
  sample "$2" "$3"
} 2>/dev/null | gzip -1
