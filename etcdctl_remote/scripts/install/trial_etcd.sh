#!/bin/sh
# As etcd's user and in its sandbox: start a cluster of one on free ports, and try a client and a joining member.
# The last line printed is `@@` and the exit code.
# Arguments: $1 the release, $2 the address, $3 the name, $4 the certificates; then three lists, each ended by
# `--`: paths that etcd must be able to write, peer URLs of running members, flags of the temporary member; then
# the flags of all.
# Writes: the working directory.
#
# The joining etcd gets an address that is not in the member list. So it reads all its settings, asks a member for
# the list, and exits.


. lib/client.sh
release=$1 at=$2 name=$3 pki=$4; shift 4
end() { printf '\n@@%s\n' "$1"; exit 0; }
while [ "$1" != -- ]; do
  there=$1; [ -e "$there" ] || there=${1%/*}
  { [ ! -e "$there" ] || [ -w "$there" ]; } || { echo "the user $(id -un) cannot write to ${1%/.}"; end 1; }
  shift
done
shift; others=; while [ "$1" != -- ]; do others="$others $1"; shift; done
shift; alone=; while [ "$1" != -- ]; do alone="$alone $1"; shift; done
shift
port=$((20000 + $$ % 10000))
free() {
  while port=$((port + 1)); cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | grep -q "$(printf ':%04X ' "$port")"; do :; done
}
free; client=https://$at:$port; free; peer=https://$at:$port; free; nobody=https://$at:$port
{ mkdir serves joins && : >log && cd serves; } || end 1
# shellcheck disable=SC2086 # `$alone` is a list
"$release/etcd" "$@" --name="$name" --listen-client-urls="$client" --advertise-client-urls="$client" \
  --listen-peer-urls="$peer" --initial-advertise-peer-urls="$peer" --initial-cluster="$name=$peer" \
  --initial-cluster-state=new $alone >../log 2>&1 &
etcd=$!
cd ../joins || end 1
died() { grep -v 'schema version' ../log; end 1; }  # which 3.6 misses in each new database
trap 'kill "$etcd" 2>/dev/null' EXIT
tries=0
until grep -q 'serving client traffic' ../log; do
  { kill -0 "$etcd" 2>/dev/null && [ $((tries += 1)) -lt 600 ]; } || died
  sleep 0.03
done
join() {
  url=$1; shift
  said=$(timeout "$wait" "$release/etcd" "$@" --name="$name" --listen-client-urls="https://$at:0" \
    --advertise-client-urls="$nobody" --listen-peer-urls="https://$at:0" \
    --initial-advertise-peer-urls="$nobody" --initial-cluster="$name=$nobody,other=$url" \
    --initial-cluster-state=existing 2>&1)
  case $said in *"error validating peerURLs"*) return 0 ;; esac
  return 1
}
require_alive() { kill -0 "$etcd" 2>/dev/null || died; }
refused() { grep 'rejected connection' ../log | grep -v 'remote error'; }
wait=15
join "$peer" "$@" || {
  require_alive
  case $said in *"remote error: tls"*) refused ;; esac
  printf '%s\n' "$said"
  case $said in *"could not retrieve cluster information"*) end 82 ;; esac
  end 1
}
[ -r "$pki/etcdctl.key" ] || client_files=server  # with etcd's auth, only root can read that key
said=$(as_client "$pki" "$release/etcdctl" --endpoints="$client" \
  --dial-timeout=5s --command-timeout=5s put tried "$name" 2>&1) || {
  require_alive
  refused || printf '%s\n' "$said"
  end 81
}
wait=3
for url in $others; do
  join "$url" "$@" || case $said in
    *"handshake failure"* | *"protocol version"* | *"unsupported versions"* | *"certificate authentication failed"*)
      printf '%s\n' "$said"; end 83 ;;
  esac
done
end 0
