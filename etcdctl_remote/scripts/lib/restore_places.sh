#!/bin/sh
# Names the arguments that the owner's parts of `restore/swap.sh` and `restore/put_back.sh` share, and gives them
# two functions.

# shellcheck disable=SC2034 # not every part needs both names
data=$1
wal=$2
kept=$4
made=$5

to_disk() {
  sync -f -- "$data" ${wal:+"$wal"}
}

move_data_to() {
  [ -z "$wal" ] || [ ! -e "$wal/wal" ] || { mkdir -p -- "$wal/$1" && mv -T -- "$wal/wal" "$wal/$1/wal"; } || exit 1
  [ ! -e "$data/member" ] || { mkdir -p -- "$data/$1" && mv -T -- "$data/member" "$data/$1/member"; } || exit 1
  to_disk || exit 1
}
