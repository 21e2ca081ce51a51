#!/bin/sh
# Names the arguments that the owner's parts of `restore/swap.sh` and `restore/put_back.sh` share, and gives them
# their functions.

# shellcheck disable=SC2034 # not every part needs every name
. lib/move_entry.sh

data=$1
wal=$2
kept=$4
made=$5
prepared=etcdctl-remote.restored

# Whether the data from before the restore is aside. What is in its place then is restored, or etcd made it at a boot.
old_data_is_aside() {
  [ -e "$data/$kept/whole" ] || { [ -d "$data/$kept/member" ] && [ -d "$data/member" ]; }
}

move_data_to() {
  [ -z "$wal" ] || move_entry "$wal" "$wal/$1" wal || exit 1
  move_entry "$data" "$data/$1" member || exit 1
}
