#!/bin/sh
# Functions for a test restore in the current directory, with the programs in `$programs`. They restore a snapshot, start an
# etcd on it that listens on sockets there, print what it holds, and test a write. They also run on the operator's
# computer, so they use only what POSIX has.
#
# Exit 28: no room. Exit 65: etcd refuses the snapshot. Any other failure says nothing about the snapshot. No program
# inherits the descriptor 4, on which the caller may hold a lock. etcd 3.4 has no `auth status`, so a login shows whether
# auth is on.
# shellcheck disable=SC2154 # the script that includes this sets `programs`

. lib/client.sh
. lib/etcd_log.sh
. lib/exec_etcd.sh
. lib/free_kib.sh
. lib/temporary_root.sh

host_errors="permission denied|not permitted|read-only file system|input/output error|too many open files"
host_errors="$host_errors|allocate memory|out of memory|temporarily unavailable|failed to create new OS thread"
idle=
! command -v ionice >/dev/null || idle="ionice -c 3"

# $1 a directory, $2 the bytes that have to be free there
require_free() {
  free=$(free_kib "$1")
  [ "$free" -ge "$(($2 / 1024))" ] || {
    echo "$1 has $free KiB free, $(($2 / 1024)) KiB are needed" >&2
    exit 28
  }
}

# $1 the file with the output of the program that has just failed
failed() {
  code=$?
  [ "$code" -lt 129 ] || {
    echo "the restore was killed by signal $((code - 128)), possibly for lack of memory" >&2
    exit 1
  }
  cat "$1" >&2 || exit 1
  ! grep -Eqi "no space left|quota exceeded" "$1" || exit 28
  [ "$code" -lt 126 ] && ! grep -Eqi "$host_errors" "$1" || exit 1
  exit 65
}

ask() {
  as_client "$pki" alone "$programs/etcdctl" --endpoints=unixs://localhost:0 --insecure-skip-tls-verify \
    --command-timeout=600s "$@"
}

alone() {
  env -i PATH="$PATH" "$@" 4>&-
}

# $1 a file for the output; then a program. Starts it as the process `$!`. If this shell is killed, `pid` still names it.
# shellcheck disable=SC2016,SC2086 # the inner shell expands its script; `$idle` is a command with its flags, or nothing
begin() {
  output=$1
  shift
  exec_etcd sh -c 'echo $$ >pid; exec "$@"' sh \
    nice -n 19 $idle "$@" 4>&- >"$output" 2>&1 &
}

# $1 the snapshot, $2 whether the caller has checked its checksum. Its pages are checked during the restore, and that
# verdict comes first: a restore of damaged pages may never end. Sets `status` to what that check prints.
# shellcheck disable=SC2086 # `$idle` as above
restore_snapshot() {
  tool=$programs/etcdutl
  [ -x "$tool" ] || tool=$programs/etcdctl
  begin restoring "$tool" snapshot restore "$1" --skip-hash-check="$2" --data-dir=data --name=drill \
    --initial-cluster=drill=http://drill:1 --initial-advertise-peer-urls=http://drill:1
  alone nice -n 19 $idle "$tool" snapshot status "$1" -w json >said 2>&1 || failed said
  status=$(cat said)
  wait $! 2>/dev/null || failed restoring
}

# Returns once it answers. Even a single member waits for an election timeout, so that is short.
start_etcd() {
  begin log "$programs/etcd" --name=drill --data-dir=data --quota-backend-bytes=-1 \
    --heartbeat-interval=10 --election-timeout=100 \
    --listen-client-urls=unixs://localhost:0 --advertise-client-urls=unixs://localhost:0 --listen-peer-urls=unix://peer:0 \
    --initial-cluster=drill=http://drill:1 --initial-advertise-peer-urls=http://drill:1 --client-cert-auth \
    --cert-file="$pki/server.crt" --key-file="$pki/server.key" --trusted-ca-file="$pki/ca.crt"
  until [ -S localhost:0 ] && ask --command-timeout=5s get etcdctl-remote --limit=1 >/dev/null 2>said; do
    kill -0 $! 2>/dev/null || {
      exit_reason >said
      wait $! 2>/dev/null
      failed said
    }
    ! rejection >&2 || exit 1
    { sleep 0.1 2>/dev/null || sleep 1; } 4>&-
  done
}

# $1 a key, $2 JSON. Prints the number that it has for that key.
number_in() {
  # shellcheck disable=SC2020 # POSIX wants both sets equally long
  printf '%s\n' "$2" | tr ',{}' '\n\n\n' | sed -n "s/^\"$1\"://p"
}

# Sets `revision` to the snapshot's, and `hash` to the hash there. 860 MB of small values took 12 s. The member's own
# revision would not do: it rises as soon as a lease expires.
hash_snapshot() {
  revision=$(number_in revision "$status")
  [ "$revision" -ge 0 ] 2>/dev/null || {
    echo "$tool does not report the revision of the snapshot: $status" >&2
    exit 1
  }
  [ "$revision" -gt 0 ] || revision=1
  ! hash=$(ask endpoint hashkv --rev="$revision" -w json 2>/dev/null) || return 0
  # The last write is compacted, so only "the newest" can be hashed.
  hash=$(ask endpoint hashkv -w json) || exit
  compacted=$(number_in compact_revision "$hash")
  [ "${compacted:-0}" -le "$revision" ] || revision=$compacted
  [ "$(number_in revision "$hash")" = "$revision" ] || {
    echo "the restored data changed before it was read, as when a lease expires on a busy computer" >&2
    exit 1
  }
}

# $1 the revision to compact to first, or 0
print_content() {
  [ "$1" = 0 ] || ask compact --physical "$1" >/dev/null || exit
  hash_snapshot
  printf '%s\n' "$revision" "$hash"
  ask get "" --prefix --limit=1 --keys-only --rev="$revision" -w json || exit
  canary=$(ask get /etcdctl-remote/canary/ --prefix --limit=1 --keys-only --rev="$revision" -w json) || exit
  canary=$(number_in count "$canary")
  echo "${canary:-0}"
  ask alarm list || exit
  ! ask --user=etcdctl-remote-probe:none get x 2>&1 | grep -q 'authentication failed' || echo 'Authentication Status: true'
}

# A member can serve reads from data on which every write times out. An alarm rejects writes, but is no damage.
test_write() {
  set -- put /etcdctl-remote/drill ok
  ask "$@" >/dev/null 2>said || { ask alarm disarm && ask "$@"; } >/dev/null 2>said || failed said
}

# $1 what `temporary_root` takes, $2 the revision to compact to first, or 0
test_restored_data() {
  temporary_root "$1" || exit 28
  start_etcd
  print_content "$2"
  test_write
}
