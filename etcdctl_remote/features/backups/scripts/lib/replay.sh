#!/bin/sh
# Functions that replay a log in the current directory, with the programs in `$programs`: see `salvage/replay.py`. They
# also run on the operator's computer, so they use only what POSIX has.
# shellcheck disable=SC2154 # the script that includes this sets `programs`

. lib/etcd_log.sh
. lib/exec_etcd.sh

# A command of etcd's with the flags of the temporary member. A signal ends it at once.
run_to_end() {
  exec_etcd "$@" --data-dir=data --name=salvage --initial-cluster-token=salvage \
    --initial-cluster=salvage=unix://peer:0,absent=unix://absent:0 --initial-advertise-peer-urls=unix://peer:0 >log 2>&1 &
  etcd=$!
  echo "$etcd" >pid
  wait "$etcd"
  code=$?
  etcd=
  [ "$code" = 0 ] || exit_reason >&2
  return "$code"
}

# Restores base.db, gives it the log new.wal, and runs etcd until that log removes it. Leaves data/member/snap/db.
replay() {
  tool=$programs/etcdutl
  [ -x "$tool" ] || tool=$programs/etcdctl
  run_to_end "$tool" snapshot restore base.db --skip-hash-check || exit 1
  rm base.db
  mv new.wal data/member/wal/*.wal || exit 1
  # A member that was removed before it served exits with 0 or 1, so only its database shows how far it came.
  run_to_end "$programs/etcd" --quota-backend-bytes=-1 --listen-peer-urls=unix://peer:0 \
    --listen-client-urls=unix://localhost:0 --advertise-client-urls=unix://localhost:0
}
