#!/bin/sh
# The owner's part of `restore/revive.sh`. The temporary etcd listens on sockets in the copy's directory.
# Arguments: those of `restore/revive.sh`.
# Writes: the copy, removed at the end.

. lib/piped.sh
. lib/temporary_etcd.sh

data=$1
wal=$2
programs=$3
root=$4
last=$5
offset=$6
record=$7
copy=$8
place=$data/$copy
log=${wal:-$data/member}/wal
spare=65536
if [ "$copy" != etcdctl-remote.restored.new ]; then
  # A backup holds no lock of the host, and the member may run and need room.
  spare=262144
  exec 5<"$data/member"
  flock -n 5 || {
    echo "another backup is copying $data" >&2
    exit 1
  }
fi
make_place
need=$(du -skL -- "$data/member/snap" "$log"/*.wal | {
  total=$spare
  while read -r size _; do
    total=$((total + size))
  done
  echo "$total"
})
require_room "$need"
mkdir -- "$place/member" "$place/member/wal" || exit 1
cp -aL --reflink=auto -- "$data/member/snap" "$place/member/" || exit 1
cp -aL --reflink=auto -- "$log"/*.wal "$place/member/wal/" || exit 1
printf %s "$record" | base64 -d | dd of="$place/member/wal/$last" bs=1 seek="$offset" conv=notrunc 2>/dev/null || exit 1
start_etcd "$root" --force-new-cluster --data-dir="$place" 5<&-
piped . ask
