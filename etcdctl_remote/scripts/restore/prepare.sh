#!/bin/sh
# Restore the snapshot on standard input, plain or gzip, beside the member's data. Exit 28: no room.
# Exit 65: etcd refuses the snapshot.
# Arguments: $1 the data directory, $2 that of the log or nothing, $3 etcd's user, $4 the snapshot's bytes, $5
# bytes that stay free; then etcdutl (etcdctl for 3.4) and its arguments, among them our
# `--raise-revision=LEAST:ABOVE`.
# Writes: `etcdctl-remote.restored` in both directories, which are made if they are missing.

. lib/as_data_owner.sh
. lib/directory.sh
. lib/hand_over.sh

for place in "$1" "$2"; do
  [ -z "$place" ] || { [ -d "$place" ] || directory "$place" 700 "$3:$3"; } && hand_over "$place" || exit 1
done
data_user=$3
as_data_owner "$1" "$(cat restore/prepare.owner.sh)" "$@"
