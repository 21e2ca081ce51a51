#!/bin/sh
# Move the member's data aside, and the restored data into its place. Exit 73 if an etcd may use it.
# Arguments: $1 the data directory, $2 that of the log or nothing, $3 the marker, or nothing without our unit, $4 the
# name under which the data from before the restore is kept, $5 the name for data that the restore itself made, $6
# the identity's file, $7 its content for the restored member.
# Writes: renames; writes the identity and the marker.
#
# It can be killed anywhere and run again. The file `whole` lies in $4 from when all old data is there until it
# goes back, and so tells which data is in place. The marker is root's and the data is its owner's, so they
# take turns. systemd starts no member that has the marker and no log. So the log goes first and comes last, and
# the identity changes in between: the data is never taken for a member of the other cluster.

. lib/as_data_owner.sh
. lib/hand_over.sh
. lib/mark.sh
. lib/stopped.sh

[ -z "$3" ] || require_stopped
hand_over "$1" && { [ -z "$2" ] || hand_over "$2"; } || exit
identity=/dev/null
[ ! -e "$3" ] || identity=$6
as_data_owner "$1" "$(cat restore/swap_out.owner.sh)" "$@" <"$identity" || exit
[ ! -d "${3%/*}" ] || mark_member "$3" "$6" "$7" || exit 1
as_data_owner "$1" "$(cat restore/swap_in.owner.sh)" "$@"
