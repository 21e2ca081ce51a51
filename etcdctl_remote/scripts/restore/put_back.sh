#!/bin/sh
# Undo `restore/swap.sh`: move the restored data aside, and the kept data back. Exit 73 if an etcd may use it.
# Arguments: $1 the data directory, $2 that of the log or nothing, $3 the marker, or nothing without our unit, $4 the
# name under which the data from before the restore is kept, $5 the name for data that the restore itself made, $6
# the identity's file.
# Writes: renames; writes the former identity, or removes the marker.
#
# It can be killed anywhere and run again. The file `whole` lies in $4 from when all old data is there until it
# goes back, and so tells which data is in place. The marker is root's and the data is its owner's, so they
# take turns.

. lib/as_data_owner.sh
. lib/durable.sh
. lib/hand_over.sh
. lib/mark.sh
. lib/stopped.sh

[ -z "$3" ] || require_stopped
hand_over "$1" && { [ -z "$2" ] || hand_over "$2"; } || exit
[ -d "$1" ] || exit 0
as_data_owner "$1" "$(cat restore/put_back_out.owner.sh)" "$@" || exit
[ -d "$1/$4" ] || exit 0
identity_file=$1/$4/etcdctl-remote.identity
if [ -n "$3" ] && [ -e "$1/$4/whole" ]; then
  if [ -s "$identity_file" ]; then
    identity=$(as_owner "$1" head -c 4096 -- "$identity_file" && echo .) || exit # the dot keeps the last newline
    mark_member "$3" "$6" "${identity%.}" || exit 1
  else
    durable_remove "$3" || exit 1
  fi
fi
as_data_owner "$1" "$(cat restore/put_back_in.owner.sh)" "$@"
