#!/bin/sh
# The owner's part of `restore/revive.sh`. The temporary etcd listens on sockets in the copy's directory.
# Arguments: those of `restore/revive.sh`.
# Writes: the copy, removed at the end.

. lib/client.sh
. lib/etcd_log.sh
. lib/piped.sh
. lib/temporary_root.sh

data=$1 wal=$2 programs=$3 root=$4 last=$5 at=$6 record=$7 copy=$8
place=$data/$copy log=${wal:-$data/member}/wal
{ read -r old <"$place/pid"; } 2>/dev/null && [ "/proc/$old/cwd" -ef "$place" ] && kill -9 "$old"
rm -rf -- "$place" && mkdir -m 700 -- "$place" || exit 1
etcd=
trap '[ -z "$etcd" ] || { kill -9 "$etcd"; wait; } 2>/dev/null; cd / && rm -rf -- "$place"' EXIT
trap 'trap "" HUP INT TERM PIPE; exit 143' HUP INT TERM PIPE
free=$(df -Pk -- "$place" | { read -r _; read -r _ _ _ free _; echo "$free"; })
need=$(du -skL -- "$data/member/snap" "$log" | { n=65536; while read -r size _; do n=$((n + size)); done; echo "$n"; })
[ "$free" -ge "$need" ] || { echo "$data has $free KiB free, but the copy needs $need KiB" >&2; exit 1; }
mkdir -- "$place/member" || exit 1
cp -aL --reflink=auto -- "$data/member/snap" "$log" "$place/member/" || exit 1
printf %s "$record" | base64 -d | dd of="$place/member/wal/$last" bs=1 seek="$at" conv=notrunc 2>/dev/null || exit 1
cd -- "$place" && temporary_root "$root" || exit 1
env -i PATH="$PATH" ETCD_UNSUPPORTED_ARCH=arm64 sh -c 'echo $$ >pid; exec "$@"' sh \
  "$programs/etcd" --force-new-cluster --name=copy --data-dir="$place" --quota-backend-bytes=-1 \
  --listen-client-urls=unixs://localhost:0 --advertise-client-urls=unixs://localhost:0 --listen-peer-urls=unix://peer:0 \
  --initial-cluster=copy=http://copy:1 --initial-advertise-peer-urls=http://copy:1 --client-cert-auth \
  --cert-file="$pki/server.crt" --key-file="$pki/server.key" --trusted-ca-file="$pki/ca.crt" >log 2>&1 &
etcd=$!
ask() { as_client "$pki" env -i PATH="$PATH" "$programs/etcdctl" --endpoints=unixs://localhost:0 \
  --insecure-skip-tls-verify "$@"; }
until [ -S localhost:0 ] && ask get etcdctl-remote --limit=1 >/dev/null 2>said; do
  kill -0 "$etcd" 2>/dev/null || { exit_reason >&2; exit 1; }
  ! rejection >&2 || exit 1
  sleep 0.1
done
piped . ask
