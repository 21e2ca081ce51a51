#!/bin/sh
# As the directory's owner: move the restored data aside, if it is in place.
# Arguments: those of `restore/put_back.sh`.
# Writes: renames.

. lib/restore_places.sh
. lib/stopped.sh

require_unlocked "$1"
! old_data_is_aside || move_data_to "$made"
