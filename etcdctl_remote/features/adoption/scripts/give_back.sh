#!/bin/sh
# Put the old unit and programs back, and restart the member without waiting. Safe to repeat from any point.
# Arguments: $1 the record, $2 the path of our unit.
# Writes: removes our unit; puts back what the record has; enables the old unit if it was enabled.

. lib/adoption.sh
. lib/durable.sh

set -eu
trap '' HUP INT TERM PIPE
record=$1
ours=$2
read -r old <"$record/unit"
theirs=${ours%/*}/$old
if is_ours "$ours"; then
  [ "$old" = etcd.service ] || systemctl stop etcd.service
  durable_systemctl disable --quiet --no-reload etcd.service
  durable_remove "$ours"
fi
[ "$(readlink -- "$theirs")" != /dev/null ] || durable_remove "$theirs"
put_back "$record/programs"
put_back "$record/units"
durable_remove_tree "$record/units"
[ ! -e "$record/adopted.service" ] || durable_move "$record/adopted.service" "$record/staged.service"
[ ! -e "$record/enabled" ] || durable_systemctl enable --quiet --no-reload -- "$old"
# The reload comes last: after an `enable`, the systemd of Debian 13 reports every unit as changed.
systemctl daemon-reload
systemctl reset-failed -- "$old" 2>/dev/null || :
systemctl restart --no-block -- "$old"
