#!/bin/sh
# Print a snapshot of all that a member without a quorum has in its log, made by a temporary etcd on a copy of its data.
# Arguments: $1 the data directory, $2 that of the log or nothing, $3 the folder of the programs, $4 what
# `lib/temporary_root.sh` takes, $5 the log's last file, $6 an offset in it, $7 the record to write there in the copy, in
# base64, $8 where to make the copy, below $1.
# Writes: the copy, removed at the end; gives root's files there to the directory's owner.

. lib/as_data_owner.sh
. lib/hand_over.sh

hand_over "${1%/moved-aside.*}" || exit 1
as_data_owner "$1" "$(cat backups/restore/revive.owner.sh)" "$@"
