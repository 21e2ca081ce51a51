#!/bin/sh
# Have kubelet replace an API server's static pod with one that has the current endpoints.
# Arguments: $1 the directory of the client's files, $2 the manifest, $3 the seconds to wait for the new process.
# Writes: `--etcd-servers` and one annotation in the manifest.
#
# A changed manifest makes a new pod at once. After a kill, kubelet would wait longer each time, up to five minutes.

. lib/durable.sh

fail() {
  echo "$1" >&2
  exit 1
}

# As an argument, the flag would make grep find itself.
processes() {
  echo "$flag" | grep -lszxF -f /dev/stdin /proc/[0-9]*/cmdline
}

# Until the old process is gone, it would answer the client's `ready`.
replaced() {
  now=$(processes || :)
  [ -n "$now" ] && ! echo "$now" | grep -qxF -e "$before"
}

set -eu
flag=--etcd-certfile=$1/client.crt
annotation=etcdctl-remote/reloaded

grep -qsF -e "$flag" "$2" || fail "$2 lacks $flag: have kubeadm write it with $1/kubeadm.yaml"
for line in '  annotations:' ' *- --etcd-servers=.*'; do
  grep -qx -e "$line" "$2" || fail "$2 has no line '$line': have kubeadm write it with $1/kubeadm.yaml"
done
endpoints=$(grep -x '[][0-9A-Za-z:/.,_-]*' "$1/endpoints") || fail "$1/endpoints is no list of URLs"
before=$(processes || :)

# kubelet reads every file there whose name has no leading dot.
new=${2%/*}/.etcdctl-remote.new
cp -p -- "$2" "$new"
sed -e "s|- --etcd-servers=.*|- --etcd-servers=$endpoints|" \
  -e "\\|^    $annotation:|d" \
  -e "s|^  annotations:\$|&\\n    $annotation: \"$(date -u +%FT%T.%NZ)\"|" -- "$2" >"$new"
durable_publish "$new" "$2"

end=$(($(date +%s) + $3))
until replaced; do
  [ "$(date +%s)" -lt "$end" ] || fail "kubelet has not replaced the API server in $3 s: see 'journalctl -u kubelet'"
  sleep 1
done
