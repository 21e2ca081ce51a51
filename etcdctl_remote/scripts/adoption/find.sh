#!/bin/sh
# Print what the kernel, systemd and the package manager know of each running etcd, as lines of `key=base64`.
# Arguments: $1 our own directory, where drills run; $2 that of our releases.
# Writes: nothing.
#
# Flags and environment are those of the process, so they are what etcd read, whatever unit or shell started it.

. lib/as_process.sh
. lib/owned.sh
. lib/say.sh
. lib/section.sh

# $1 a process, $2 a directory: the tools there, each with its version
tools() {
  [ ! -x "$2/etcdctl" ] || printf '%s\n' "$2/etcdctl $(as_process "$1" timeout 5 "$2/etcdctl" version | head -n 1)"
  [ ! -x "$2/etcdutl" ] || printf '%s\n' "$2/etcdutl $(as_process "$1" timeout 5 "$2/etcdutl" version | head -n 1)"
}

describe() {
  process=/proc/$1
  tr '\0' '\n' <"$process/environ" | grep -q '^ETCDCTL_REMOTE_DIGEST=' && echo yes | say ours
  if [ ! "$process/root/" -ef / ] || grep -q kubepods "$process/cgroup"; then
    echo yes | say contained
    return
  fi
  program=$(readlink "$process/exe")
  unit=$(sed -n 's/.*[/]\([^/]*[.]\(service\|scope\)\).*/\1/p' "$process/cgroup" | head -n 1)
  printf %s "$program" | say program
  printf %s "$unit" | say unit
  readlink -n "$process/cwd" | say cwd
  id -un -- "$(sed -n 's/^Uid:[[:space:]]*\([0-9]*\).*/\1/p' "$process/status")" | say user
  sed -n 's/^PPid:[[:space:]]*//p' "$process/status" | say parent
  sed -n 's/^Max open files *\([0-9]*\).*/\1/p' "$process/limits" | say files
  say words <"$process/cmdline"
  grep -zE '^(ETCD_|GO(MAXPROCS|GC|MEMLIMIT|DEBUG)=)' "$process/environ" | say environment
  as_process "$1" timeout 5 /proc/self/fd/8 --version 8<"$process/exe" </dev/null | sed -n 's/^etcd Version: //p' | say version
  for place in "${program%/*}" /usr/local/bin /usr/bin; do
    tools "$1" "$place" </dev/null
  done | say tools
  systemctl show -p MainPID -p FragmentPath -p DropInPaths -p EnvironmentFiles -p RequiredBy -p BoundBy -p ExecStart \
    -p ExecStartPre -p ExecStartPost -p ExecStop -p ExecStopPost -p OOMScoreAdjust -p Nice -p Restart \
    -p IOSchedulingClass -p MemoryMax -p CPUQuotaPerSecUSec -p CPUAffinity -- "$unit" | say show
  if owned "$program"; then
    # shellcheck disable=SC2016 # dpkg's variable
    dpkg-query -W -f '${Version}' etcd-server | say build
  fi
}

for process in /proc/[0-9]*; do
  name=
  read -r name 2>/dev/null <"$process/comm"
  case $name in
    etcd*) ;;
    *) continue ;;
  esac
  db=$(find "$process/fd" -lname '*/member/snap/db' -printf '%l\n' -quit 2>/dev/null)
  case $db in
    '' | "$1"/*) continue ;;
  esac
  section "process ${process#/proc/}"
  describe "${process#/proc/}" 2>/dev/null
done
section host
{
  systemctl list-unit-files --no-legend --state=enabled '*etcd*.timer' | sed 's/ .*//'
  grep -lsE '^[^#]*etcd' /etc/crontab /etc/cron.d/* /var/spool/cron/crontabs/* /var/spool/cron/root
} 2>/dev/null | say timers
find "$2" -mindepth 1 -maxdepth 1 -name 'v[0-9]*' 2>/dev/null | say releases
