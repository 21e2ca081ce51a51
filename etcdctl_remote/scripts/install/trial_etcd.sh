#!/bin/sh
# As etcd's user and in its sandbox: start a cluster of one on free ports, and try a client and a joining member.
# The last line printed is `@@` and the exit code.
# Arguments: $1 the release, $2 the address, $3 the name, $4 the certificates, $5 a directory that etcd must be able
# to enter; then three lists, each ended by `--`: paths that etcd must be able to write, peer URLs of running
# members, flags of the temporary member; then the flags of all.
# Writes: the working directory.
#
# The joining etcd gets an address that is not in the member list. So it reads all its settings, asks a member for
# the list, and exits.

. lib/client.sh

end() {
  printf '\n@@%s\n' "$1"
  exit 0
}

next_free_port() {
  port=$((port + 1))
  while cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | grep -q "$(printf ':%04X ' "$port")"; do
    port=$((port + 1))
  done
}

choose_urls() {
  port=$((20000 + $$ % 10000))
  next_free_port
  client=https://$address:$port
  next_free_port
  peer=https://$address:$port
  next_free_port
  unused_url=https://$address:$port
}

# The flags of all.
start_member() {
  { mkdir serves joins && : >log && cd serves; } || end 1
  # shellcheck disable=SC2086 # `$member_flags` is a list
  "$release/etcd" "$@" --name="$name" --listen-client-urls="$client" --advertise-client-urls="$client" \
    --listen-peer-urls="$peer" --initial-advertise-peer-urls="$peer" --initial-cluster="$name=$peer" \
    --initial-cluster-state=new $member_flags >../log 2>&1 &
  etcd=$!
  cd ../joins || end 1
  trap 'kill "$etcd" 2>/dev/null' EXIT
  tries=0
  until grep -q 'serving client traffic' ../log; do
    { kill -0 "$etcd" 2>/dev/null && [ $((tries += 1)) -lt 600 ]; } || died
    sleep 0.03
  done
}

# 3.6 misses the schema version in each new database.
died() {
  grep -v 'schema version' ../log
  end 1
}

join() {
  url=$1
  shift
  said=$(timeout "$time_limit" "$release/etcd" "$@" --name="$name" --listen-client-urls="https://$address:0" \
    --advertise-client-urls="$unused_url" --listen-peer-urls="https://$address:0" \
    --initial-advertise-peer-urls="$unused_url" --initial-cluster="$name=$unused_url,other=$url" \
    --initial-cluster-state=existing 2>&1)
  case $said in
    *"error validating peerURLs"*) return 0 ;;
  esac
  return 1
}

require_alive() {
  kill -0 "$etcd" 2>/dev/null || died
}

refused() {
  grep 'rejected connection' ../log | grep -v 'remote error'
}

try_joining() {
  time_limit=15
  join "$peer" "$@" || {
    require_alive
    case $said in
      *"remote error: tls"*) refused ;;
    esac
    printf '%s\n' "$said"
    case $said in
      *"could not retrieve cluster information"*) end 82 ;;
    esac
    end 1
  }
}

try_client() {
  [ -r "$pki/etcdctl.key" ] || client_files=server # with etcd's auth, only root can read that key
  said=$(as_client "$pki" "$release/etcdctl" --endpoints="$client" \
    --dial-timeout=5s --command-timeout=5s put tried "$name" 2>&1) || {
    require_alive
    refused || printf '%s\n' "$said"
    end 81
  }
}

try_running_members() {
  time_limit=3
  for url in $peer_urls; do
    join "$url" "$@" || case $said in
      *"handshake failure"* | *"protocol version"* | *"unsupported versions"* | *"certificate authentication failed"*)
        printf '%s\n' "$said"
        end 83
        ;;
    esac
  done
}

release=$1
address=$2
name=$3
pki=$4
[ -x "$5" ] || {
  echo "the user $(id -un) cannot enter $5"
  end 1
}
shift 5
while [ "$1" != -- ]; do
  nearest=$1
  [ -e "$nearest" ] || nearest=${1%/*}
  { [ ! -e "$nearest" ] || [ -w "$nearest" ]; } || {
    echo "the user $(id -un) cannot write to ${1%/.}"
    end 1
  }
  shift
done
shift
peer_urls=
while [ "$1" != -- ]; do
  peer_urls="$peer_urls $1"
  shift
done
shift
member_flags=
while [ "$1" != -- ]; do
  member_flags="$member_flags $1"
  shift
done
shift
choose_urls
start_member "$@"
try_joining "$@"
try_client
try_running_members "$@"
end 0
