#!/bin/sh
# Begin the record of an adoption, unless it exists.
# Arguments: $1 the record, $2 the old unit's name, $3 the obsolete files, one a line; then the programs to keep.
# Writes: the record. That of an earlier adoption, whose cluster was destroyed, is renamed.

. lib/adoption.sh

set -eu
umask 077
record=$1
unit=$2
obsolete=$3
shift 3
[ ! -e "$record/adopted.service" ] || mv -T -- "$record" "$record.$(date +%Y%m%dT%H%M%S)"
[ ! -e "$record/unit" ] || exit 0
rm -rf -- "$record.new"
keep "$record.new/programs" "$@"
cd -- "$record.new"
printf '%s\n' "$unit" >unit
printf '%s\n' "$obsolete" | while read -r file; do
  [ ! -f "$file" ] || printf '%s\n' "$file"
done >obsolete
[ "$(systemctl is-enabled -- "$unit")" != enabled ] || : >enabled
sync -f .
mv -T -- "$record.new" "$record"
