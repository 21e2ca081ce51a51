#!/bin/sh
# The owner's part of `patroni/scripts/edit.sh`. An alarm in the snapshot would reject the writes, so it is cleared.
# Arguments: those of `patroni/scripts/edit.sh`.
# Writes: etcdctl-remote.restored.new, removed at the end.

. lib/piped.sh
. lib/temporary_etcd.sh

place=$1/etcdctl-remote.restored.new
tool=$3
programs=${3%/*}
make_place
require_room "$5"
cd -- "$place" || exit 1
read -r user password
while IFS= read -r request && [ -n "$request" ]; do
  printf '%s\n' "$request" || exit 1
done >requests
cat >snapshot || exit 1
if ! "$tool" snapshot restore snapshot --data-dir=data --name=copy \
  --initial-cluster=copy=http://copy:1 --initial-advertise-peer-urls=http://copy:1 >said 2>&1; then
  grep -e "^Error: " -e "^panic: " said >&2 || tail -n 1 said >&2
  exit 1
fi
rm -f snapshot
start_etcd "$4" --data-dir=data
ask --command-timeout=60s alarm disarm >/dev/null || exit 1
while IFS= read -r request; do
  printf '\n%s\n\n\n' "$request" | ask --command-timeout=60s txn >/dev/null || exit 1
done <requests
if [ -n "$user" ]; then
  if ask user get "$user" >/dev/null 2>&1; then
    verb=passwd
  else
    verb=add
  fi
  printf '%s\n' "$password" | ask --command-timeout=60s user "$verb" --interactive=false "$user" >/dev/null || exit 1
  ask --command-timeout=60s user grant-role "$user" root >/dev/null || exit 1
fi
piped . ask
