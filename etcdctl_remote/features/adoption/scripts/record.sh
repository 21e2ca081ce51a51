#!/bin/sh
# Begin the record of an adoption, unless it exists.
# Arguments: $1 the record, $2 the old unit's name, $3 the obsolete files, one a line; then the programs to keep.
# Writes: the record. That of an earlier adoption, whose cluster was destroyed, is renamed.

. lib/adoption.sh
. lib/durable.sh

set -eu
umask 077
record=$1
unit=$2
obsolete=$3
shift 3
[ ! -e "$record/adopted.service" ] || durable_move "$record" "$record.$(date +%Y%m%dT%H%M%S)"
[ ! -e "$record/unit" ] || exit 0
durable_remove_tree "$record.new"
keep "$record.new/programs" "$@"
new=$record.new
printf '%s\n' "$unit" >"$new/unit"
printf '%s\n' "$obsolete" | while read -r file; do
  [ ! -f "$file" ] || printf '%s\n' "$file"
done >"$new/obsolete"
[ "$(systemctl is-enabled -- "$unit")" != enabled ] || : >"$new/enabled"
durable_publish "$new" "$record"
