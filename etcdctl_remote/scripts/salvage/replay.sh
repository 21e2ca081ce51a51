#!/bin/sh
# Restore base.db, give it the log new.wal, and run a temporary etcd until that log removes it: see `salvage/replay.py`.
# It also runs on the operator's computer.
# Arguments: $1 the folder of the programs, $2 where to work, $3 the KiB that have to be free there, $4 the folder with
# both files, or - for a tar archive of them on standard input.
# Writes: $2, removed at the end. The database goes to salvaged.db in $4, or to standard output.

. lib/durable.sh
. lib/temporary_etcd.sh

# A command of etcd's with the flags of the temporary member. A signal ends it at once.
run_to_end() {
  env -i PATH="$PATH" ETCD_UNSUPPORTED_ARCH=arm64 "$@" --data-dir=data --name=salvage --initial-cluster-token=salvage \
    --initial-cluster=salvage=unix://peer:0,absent=unix://absent:0 --initial-advertise-peer-urls=unix://peer:0 >log 2>&1 &
  etcd=$!
  echo "$etcd" >pid
  wait "$etcd"
  code=$?
  etcd=
  [ "$code" = 0 ] || exit_reason >&2
  return "$code"
}

programs=$1
place=$2
folder=$4
tool=$programs/etcdutl
[ -x "$tool" ] || tool=$programs/etcdctl
umask 077
durable_mkdir "${place%/*}" || exit 1
make_place
require_room "$3"
cd -- "$place" || exit 1
if [ "$folder" = - ]; then
  tar -x --no-same-owner -f - || exit 1
else
  mv -- "$folder/base.db" "$folder/new.wal" . || exit 1
fi
run_to_end "$tool" snapshot restore base.db --skip-hash-check || exit 1
rm base.db
mv new.wal data/member/wal/*.wal || exit 1
# A member that was removed before it served exits with 0 or 1, so only its database shows how far it came.
run_to_end "$programs/etcd" --quota-backend-bytes=-1 --listen-peer-urls=unix://peer:0 \
  --listen-client-urls=unix://localhost:0 --advertise-client-urls=unix://localhost:0
if [ "$folder" = - ]; then
  cat data/member/snap/db
else
  mv -- data/member/snap/db "$folder/salvaged.db"
fi
