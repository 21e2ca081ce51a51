#!/bin/sh
# Copy the data directory of a stopped member into an archive that only root can reach.
# Arguments: $1 the data directory, $2 the directory with the files of its log, $3 the directory for the copy.
# Writes: `before-start.ID.tar` there, in place of the last copy with the same log. A log that began anew has another ID.

. lib/as_data_owner.sh
. lib/durable.sh
. lib/log_id.sh

id=$(log_id "$2") || exit 1
copy=$3/before-start.$id.tar
new=$3/before-start.new
durable_mkdir "$3" || exit 1
trap 'durable_remove "$new"' EXIT
umask 077
as_data_owner "$1" "$(cat attach/copy_data.owner.sh)" "$1" >"$new" || exit 1
# Without a time of birth, the ID may be that of an erased log, and this its last copy.
if [ "${id#*-}" = 0 ] && [ -e "$copy" ]; then
  durable_move "$copy" "$copy.$(date +%s.%N)" || exit 1
fi
durable_publish "$new" "$copy"
