#!/bin/sh
# Functions that run a temporary etcd in the directory `$place`, from the folder `$programs`. It listens on sockets there.
# shellcheck disable=SC2154 # the script that includes this sets both

. lib/client.sh
. lib/durable.sh
. lib/etcd_log.sh
. lib/exec_etcd.sh
. lib/free_kib.sh
. lib/temporary_root.sh

# Creates the directory, in place of a killed run's. It is removed at the end.
make_place() {
  { read -r old <"$place/pid"; } 2>/dev/null && [ "/proc/$old/cwd" -ef "$place" ] && kill -9 "$old"
  rm -rf -- "$place" && mkdir -m 700 -- "$place" || exit 1
  etcd=
  trap remove_place EXIT
  trap 'trap "" HUP INT TERM PIPE; exit 143' HUP INT TERM PIPE
}

remove_place() {
  if [ -n "$etcd" ]; then
    kill -9 "$etcd"
    wait "$etcd" # after a bare `wait`, bash may report the kill later
  fi 2>/dev/null
  cd / && durable_remove_tree "$place"
}

# $1 the KiB that have to be free there.
require_room() {
  free=$(free_kib "$place")
  [ "$free" -ge "$1" ] || {
    echo "${place%/*} has $free KiB free, but the copy needs $1 KiB" >&2
    exit 1
  }
}

# $1 what `temporary_root` takes; then more flags for etcd. Returns once `ask` gets answers.
start_etcd() {
  cd -- "$place" && temporary_root "$1" || exit 1
  shift
  exec_etcd sh -c 'echo $$ >pid; exec "$@"' sh \
    "$programs/etcd" "$@" --name=copy --quota-backend-bytes=-1 \
    --listen-client-urls=unixs://localhost:0 --advertise-client-urls=unixs://localhost:0 --listen-peer-urls=unix://peer:0 \
    --initial-cluster=copy=http://copy:1 --initial-advertise-peer-urls=http://copy:1 --client-cert-auth \
    --cert-file="$pki/server.crt" --key-file="$pki/server.key" --trusted-ca-file="$pki/ca.crt" >log 2>&1 &
  etcd=$!
  until [ -S localhost:0 ] && ask get etcdctl-remote --limit=1 >/dev/null 2>said; do
    kill -0 "$etcd" 2>/dev/null || {
      exit_reason >&2
      exit 1
    }
    ! rejection >&2 || exit 1
    sleep 0.1
  done
}

ask() {
  as_client "$pki" env -i PATH="$PATH" "$programs/etcdctl" --endpoints=unixs://localhost:0 --insecure-skip-tls-verify "$@"
}
