#!/bin/sh
# As etcd's user: run etcd until it is ready. Its only socket for clients is in its own directory.
# Arguments: $1 the data directory, $2 the seconds that may pass without progress; then etcd and its flags.
# Writes: `etcdctl-remote.restored` in the data directory; after a failure, nothing.

. lib/durable.sh
. lib/etcd_log.sh
. lib/exec_etcd.sh

discard() {
  { kill -9 "$etcd" && wait; } 2>/dev/null
  cd / && durable_remove_tree "$place"
}

await_ready() {
  last_size=
  until grep -qs 'ready to serve client requests' log; do
    kill -0 "$etcd" 2>/dev/null || return 1
    size=$(du -sk member 2>/dev/null || echo none)
    [ "$size" = "$last_size" ] || tries=$((patience * 2))
    last_size=$size
    [ $((tries -= 1)) -ge 0 ] || {
      echo "no data has arrived for $patience s" >&2
      return 1
    }
    sleep 0.5
  done
}

place=$1/etcdctl-remote.restored
patience=$2
shift 2
{ read -r old <"$place/pid"; } 2>/dev/null && [ "/proc/$old/cwd" -ef "$place" ] && kill -9 "$old"
rm -rf -- "$place" && mkdir -m 700 -- "$place" && cd -- "$place" || exit 1
etcd=
trap discard EXIT
trap 'trap "" HUP INT TERM PIPE; exit 143' HUP INT TERM PIPE
# With a quota below the cluster's, it would raise an alarm for all members.
exec_etcd "$@" --data-dir="$place" --initial-cluster-state=existing \
  --quota-backend-bytes=-1 --listen-client-urls=unix://localhost:0 >log 2>&1 &
etcd=$!
echo "$etcd" >pid
await_ready || {
  exit_reason >&2
  exit 1
}
kill "$etcd" || exit 1
wait
sync_tree "$place" && sync_parents "$place" || exit 1
trap - EXIT
