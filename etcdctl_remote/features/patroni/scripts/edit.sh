#!/bin/sh
# Have a temporary etcd change some keys of a snapshot, and print the new snapshot. Standard input has a line that is
# empty or has a user and a password for the role root, a request of `etcdctl txn` on each further line, an empty line,
# and the snapshot.
# Arguments: $1 the data directory, $2 etcd's user, $3 etcdutl (etcdctl for 3.4), $4 what `lib/temporary_root.sh`
# takes, $5 the KiB that have to be free.
# Writes: etcdctl-remote.restored.new in that directory, removed at the end. The directory is made if it is missing.

. lib/as_data_owner.sh
. lib/directory.sh
. lib/hand_over.sh

[ -d "$1" ] || directory "$1" 700 "$2:$2" || exit 1
hand_over "$1" || exit 1
data_user=$2
as_data_owner "$1" "$(cat patroni/edit.owner.sh)" "$@"
