#!/bin/sh
# Disable a unit and remove its file. Drop-ins stay, and a missing unit is no error.
# Arguments: $1 the unit, $2 its file.
# Writes: removes the file; reloads systemd.

set -eu
[ ! -e "$2" ] || systemctl disable --quiet "$1"
rm -f -- "$2"
systemctl daemon-reload
systemctl reset-failed "$1" 2>/dev/null || :
