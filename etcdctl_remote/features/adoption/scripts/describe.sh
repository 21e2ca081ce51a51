#!/bin/sh
# Print what only an adoption needs to know of an etcd that `attach/find.sh` has found, as lines of `key=base64`.
# Arguments: $1 its process id, $2 its unit, $3 the directory of our releases.
# Writes: nothing.

. lib/as_process.sh
. lib/owned.sh
. lib/say.sh
. lib/version_of.sh

# $1 a process, $2 a directory: the tools there, each with its version
tools() {
  [ ! -x "$2/etcdctl" ] || printf '%s\n' "$2/etcdctl $(as_process "$1" timeout 5 "$2/etcdctl" version | head -n 1)"
  [ ! -x "$2/etcdutl" ] || printf '%s\n' "$2/etcdutl $(as_process "$1" timeout 5 "$2/etcdutl" version | head -n 1)"
}

exec 2>/dev/null
pid=$1
unit=$2
releases=$3
process=/proc/$pid
program=$(readlink "$process/exe")
printf %s "$program" | say program
id -un -- "$(sed -n 's/^Uid:[[:space:]]*\([0-9]*\).*/\1/p' "$process/status")" | say user
sed -n 's/^Max open files *\([0-9]*\).*/\1/p' "$process/limits" | say files
grep -zE '^GO(MAXPROCS|GC|MEMLIMIT|DEBUG)=' "$process/environ" | say runtime
as_process "$pid" timeout 5 /proc/self/fd/8 --version 8<"$process/exe" </dev/null | sed -n 's/^etcd Version: //p' | say version
print_if_program_replaced "$pid" "${program% (deleted)}" | sed 's/.*=//' | say next_version
for place in "${program%/*}" /usr/local/bin /usr/bin; do
  tools "$pid" "$place" </dev/null
done | say tools
systemctl show -p MainPID -p FragmentPath -p DropInPaths -p EnvironmentFiles -p RequiredBy -p BoundBy -p ExecStart \
  -p ExecStartPre -p ExecStartPost -p ExecStop -p ExecStopPost -p OOMScoreAdjust -p Nice -p Restart \
  -p IOSchedulingClass -p MemoryMax -p CPUQuotaPerSecUSec -p CPUAffinity -p SupplementaryGroups -- "$unit" | say show
if owned "$program"; then
  # shellcheck disable=SC2016 # dpkg's variable
  dpkg-query -W -f '${Version}' etcd-server | say build
fi
{
  systemctl list-unit-files --no-legend --state=enabled '*etcd*.timer' | sed 's/ .*//'
  grep -lsE '^[^#]*etcd' /etc/crontab /etc/cron.d/* /var/spool/cron/crontabs/* /var/spool/cron/root
} | say timers
find "$releases" -mindepth 1 -maxdepth 1 -name 'v[0-9]*' | say releases
