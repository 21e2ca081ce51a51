#!/bin/sh
# Disable a unit and remove its file. Drop-ins stay, and a missing unit is no error.
# Arguments: $1 the unit, $2 its file.
# Writes: removes the file; reloads systemd.

. lib/durable.sh

set -eu
[ ! -e "$2" ] || durable_systemctl disable --quiet "$1"
durable_remove "$2"
systemctl daemon-reload
systemctl reset-failed "$1" 2>/dev/null || :
