#!/bin/sh
# Replace the old unit by ours, and restart the member without waiting. Safe to repeat from any point.
# Arguments: $1 the record, $2 the path of our unit.
# Writes: our unit; moves the old unit file and the drop-ins into the record; masks an old unit of another name.
#
# A unit of the same name is restarted, not stopped: that would also stop the units that require it, for good. A lost
# connection does not end this half-way.

. lib/adoption.sh

set -eu
trap '' HUP INT TERM PIPE
replace_unit "$1" "$2"
systemctl restart --no-block etcd.service
