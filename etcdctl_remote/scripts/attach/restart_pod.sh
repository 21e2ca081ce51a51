#!/bin/sh
# End the etcd of a static pod, which kubelet then starts again. The manifest stays, so an interruption needs no repair.
# Arguments: $1 the manifest, $2 the id of the process, $3 the seconds after which it is killed.
# Writes: ends the process.

runs() {
  grep -qs '^etcd' "/proc/$pid/comm"
}

pid=$2
tries=$(($3 * 5))
if [ ! -f "$1" ] || ! grep -qsx kubelet /proc/[0-9]*/comm; then
  echo "etcd was not stopped: it would start again only with $1 and a running kubelet" >&2
  exit 1
fi
runs || exit 0
kill -s TERM "$pid" || exit
while runs && [ $((tries -= 1)) -ge 0 ]; do
  sleep 0.2
done
! runs || kill -s KILL "$pid"
