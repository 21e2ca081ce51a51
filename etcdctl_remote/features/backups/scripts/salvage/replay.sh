#!/bin/sh
# Replay a log on a node, and print the database. Standard input has a tar archive of the files that `lib/replay.sh` takes.
# Arguments: $1 the folder of the programs, $2 where to work, $3 the KiB that have to be free there.
# Writes: $2, removed at the end.

. lib/durable.sh
. lib/replay.sh
. lib/temporary_etcd.sh

programs=$1
place=$2
umask 077
durable_mkdir "${place%/*}" || exit 1
make_place
require_room "$3"
cd -- "$place" || exit 1
tar -x --no-same-owner -f - || exit 1
replay
cat data/member/snap/db
