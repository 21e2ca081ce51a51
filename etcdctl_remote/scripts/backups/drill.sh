#!/bin/sh
# Restore a snapshot in a temporary directory, start an etcd on it that listens on sockets there, and print what
# it holds. Then test a write. It also runs on the operator's computer.
# Arguments: $1 the folder of the programs, $2 what `lib/temporary_root.sh` takes, $3 the snapshot, or - for standard
# input (plain or gzip), $4 bytes that have to be free, $5 where to work, $6 the revision to compact to first, or 0, $7 where former
# releases worked.
# Writes: a directory in $5, removed at the end; removes those that killed runs left.
#
# Exit 28: no room. Exit 65: etcd refuses the snapshot. Any other failure says nothing about the snapshot. A run
# locks `held` in its directory as long as its shell lives, and the file gets that name only once it is locked.
# Process ids would not do: another container may share the place. etcd 3.4 has no `auth status`, so a login
# shows whether auth is on.

. lib/client.sh
. lib/etcd_log.sh
. lib/free_kib.sh
. lib/temporary_root.sh

sweep() {
  for left in drill.*; do
    [ -d "$left" ] || continue
    if [ -e "$left/held" ]; then
      flock -n "$left/held" true
    else
      [ -n "$(find "$left" -prune -mmin +1440)" ]
    fi || continue
    { read -r old <"$left/pid"; } 2>/dev/null && [ "/proc/$old/cwd" -ef "$left" ] && kill -9 "$old"
    rm -rf -- "$left"
  done
}

# Creates `$own`, which is locked while this runs, and removed at the end.
enter_own_directory() {
  [ -L "$former" ] || [ ! -O "$former" ] || (
    cd -- "$former" && sweep
    rmdir -- "$former" 2>/dev/null
  )
  mkdir -p -- "$place" && cd -- "$place" || exit 1
  sweep
  free=$(free_kib .)
  [ "$free" -ge "$((need / 1024))" ] || {
    echo "$place has $free KiB free, $((need / 1024)) KiB are needed" >&2
    exit 28
  }
  own=$(mktemp -d "$place/drill.XXXXXX") && cd -- "$own" || exit 1
  trap remove_own_directory EXIT
  trap 'trap "" HUP INT TERM PIPE; exit 143' HUP INT TERM PIPE
  exec 4>begun && flock 4 && echo $$ >&4 && mv begun held || exit 1
}

remove_own_directory() {
  if [ -s pid ]; then
    kill -9 "$(cat pid)"
    wait
  fi 2>/dev/null
  cd / && rm -rf -- "$own"
}

failed() {
  code=$?
  [ "$code" -lt 129 ] || {
    echo "the restore was killed by signal $((code - 128)), possibly for lack of memory" >&2
    exit 1
  }
  cat said >&2 || exit 1
  ! grep -qi "no space left\|quota exceeded" said || exit 28
  [ "$code" -lt 126 ] && ! grep -qi "$host_errors" said || exit 1
  exit 65
}

ask() {
  as_client "$pki" alone "$programs/etcdctl" --endpoints=unixs://localhost:0 --insecure-skip-tls-verify \
    --command-timeout=600s "$@"
}

alone() {
  env -i PATH="$PATH" "$@" 4>&-
}

# shellcheck disable=SC2086 # `$idle` is a command with its flags, or nothing
try() {
  rm -f said
  alone nice -n 19 $idle "$@" >said 2>&1 || failed
}

# The caller checks the checksum of a local file. One that has just been uploaded is checked here.
restore_snapshot() {
  is_checked=true
  [ "$snapshot" != - ] || {
    is_checked=false
    gzip -cdf | cat >snapshot || exit 28
    snapshot=snapshot
  }
  tool=$programs/etcdutl
  [ -x "$tool" ] || tool=$programs/etcdctl
  try "$tool" snapshot status "$snapshot"
  try "$tool" snapshot restore "$snapshot" --skip-hash-check="$is_checked" --data-dir=data --name=drill \
    --initial-cluster=drill=http://drill:1 --initial-advertise-peer-urls=http://drill:1
  [ "$snapshot" != snapshot ] || rm -f snapshot
}

# Returns once it answers.
start_etcd() {
  (
    exec 4>&-
    # shellcheck disable=SC2016,SC2086 # the inner shell expands its script; `$idle` as above
    alone ETCD_UNSUPPORTED_ARCH=arm64 sh -c 'echo $$ >pid; exec "$@"' sh \
      nice -n 19 $idle "$programs/etcd" --name=drill --data-dir=data --quota-backend-bytes=-1 \
      --listen-client-urls=unixs://localhost:0 --advertise-client-urls=unixs://localhost:0 --listen-peer-urls=unix://peer:0 \
      --initial-cluster=drill=http://drill:1 --initial-advertise-peer-urls=http://drill:1 --client-cert-auth \
      --cert-file="$pki/server.crt" --key-file="$pki/server.key" --trusted-ca-file="$pki/ca.crt"
  ) >log 2>&1 &
  etcd=$!
  until [ -S localhost:0 ] && ask --command-timeout=5s get etcdctl-remote --limit=1 >/dev/null 2>said; do
    kill -0 "$etcd" 2>/dev/null || {
      exit_reason >said
      wait "$etcd"
      failed
    }
    ! rejection >&2 || exit 1
    sleep 0.1 4>&-
  done
}

# $1 a revision. Prints the hash, and the number of keys. 860 MB of small values took 12 s.
holds() {
  ask --command-timeout=600s endpoint hashkv --rev="$1" -w json &&
    ask --command-timeout=600s get "" --prefix --limit=1 --keys-only --rev="$1" -w json
}

print_content() {
  revision=$(ask endpoint status -w json | tr ',{}' '\n' | sed -n 's/^"revision"://p')
  [ "$compact" = 0 ] || ask compact --physical "$compact" >/dev/null || exit
  echo "$revision"
  # Older versions hash the revision of a compaction only as "the newest".
  content=$(holds "$revision" 2>/dev/null) || content=$(holds 0) || exit
  printf '%s\n' "$content"
  ask alarm list || exit
  ! ask --user=etcdctl-remote-probe:none get x 2>&1 | grep -q 'authentication failed' || echo 'Authentication Status: true'
}

# A member can serve reads from data on which every write times out. An alarm rejects writes, but is no damage.
test_write() {
  set -- put /etcdctl-remote/drill ok
  ask "$@" >/dev/null 2>said || { ask alarm disarm && ask "$@"; } >/dev/null 2>said || failed
}

programs=$1
root=$2
snapshot=$3
need=$4
place=$5
compact=$6
former=$7
host_errors="permission denied\|not permitted\|read-only file system\|input/output error\|too many open files"
host_errors="$host_errors\|allocate memory\|out of memory\|temporarily unavailable\|failed to create new OS thread"
umask 077
enter_own_directory
idle=
! command -v ionice >/dev/null || idle="ionice -c 3"
temporary_root "$root" || exit 28
restore_snapshot
start_etcd
print_content
test_write
exit 0
