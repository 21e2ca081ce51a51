#!/bin/sh
# The owner's part of `restore/prepare.sh`. A snapshot that was never written to has revision 0 here.
# Arguments: those of `restore/prepare.sh`.
# Writes: `etcdctl-remote.restored.new`, then `etcdctl-remote.restored`; removes former ones.

. lib/durable.sh
. lib/free_kib.sh

failed() {
  code=$?
  [ "$code" -lt 129 ] || {
    echo "the restore was killed by signal $((code - 128)), possibly for lack of memory" >&2
    exit 1
  }
  printf '%s\n' "$said" >&2
  case $said in
    *"no space left"*) exit 28 ;;
    *) exit 65 ;;
  esac
}

# Unlike GNU's, the `mv` of uutils must pass every directory above its files, even if a descriptor names them.
move_failed() {
  if named=$(readlink -- "$data") && [ ! -e "$named" ]; then
    echo "this mv needs the owner of $named to pass every directory above it: allow that, or install GNU coreutils" >&2
  fi
  exit 1
}

data=$1
wal=$2
size=$4
margin=$5
shift 5
umask 077
prepared=etcdctl-remote.restored
new=$data/$prepared.new
log=${wal:+$wal/$prepared.new}
durable_remove_tree "${data:?}/$prepared" "$new" ${wal:+"$wal/$prepared" "$log"} || exit 1
free=$(free_kib "$data")
need=$(((size * 2 + margin) / 1024))
[ "$free" -ge "$need" ] || {
  echo "$data has $free KiB free, $need KiB are needed" >&2
  exit 28
}
trap 'durable_remove_tree "$new" $log' EXIT
trap 'trap "" HUP INT TERM PIPE; exit 143' HUP INT TERM PIPE
mkdir -- "$new" ${wal:+"$log"} && gzip -cdf | cat >"$new/snapshot" || exit 28
tool=$1
for word; do
  shift
  case $word in
    --raise-revision=*)
      above=${word#*:}
      bump=${word#*=}
      bump=${bump%:*}
      said=$("$tool" snapshot status "$new/snapshot" -w json 2>&1) || failed
      revision=$(printf '%s\n' "$said" | tr ',{}' '\n' | sed -n 's/^"revision"://p')
      [ "$revision" -ge 0 ] 2>/dev/null || {
        echo "$tool does not report the revision of the snapshot: $said" >&2
        exit 1
      }
      [ $((above - revision)) -le "$bump" ] || bump=$((above - revision))
      word=--bump-revision=$bump
      ;;
  esac
  set -- "$@" "$word"
done
said=$("$@" "$new/snapshot" --data-dir="$new/data" ${wal:+"--wal-dir=$log/wal"} 2>&1) || failed
rm -f -- "$new/snapshot"
{ mv -T -- "$new/data/member" "$new/member" && rmdir -- "$new/data"; } || move_failed
[ -z "$wal" ] || durable_publish "$log" "$wal/$prepared" || exit 1
durable_publish "$new" "$data/$prepared"
