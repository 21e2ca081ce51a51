#!/bin/sh
# Stop etcd, give root's data to etcd's user, and start it without waiting.
# Arguments: $1 the user; then the directories of the data.
# Writes: owner and mode of those directories and of etcd's files in them; stops and starts the unit.
#
# A lost connection does not end it half-way.

. lib/as_owner.sh
. lib/directory.sh
. lib/hand_over.sh

trap '' HUP INT TERM PIPE
owner=$1:$1
shift
systemctl stop etcd.service || exit
for place; do
  directory "$place" 00700 "$owner" && hand_over "$place" || exit
done
exec systemctl start --no-block etcd.service
