#!/bin/sh
# Write a timer and its service: lint both beside their place, rename them into place, and start the timer.
# Arguments: $1 lines that systemd may ignore, $2 the timer's name; then the entries of `lib/write.sh`; a tar on
# standard input.
# Writes: both units; reloads systemd, enables and starts the timer.

. lib/durable.sh
. lib/lint.sh
. lib/write.sh

ignorable=$1
name=$2
shift 2
receive "$@"
with file= lint_each "$@"
put_in_place "$@"
# A timer that already runs follows its new times from the reload on.
systemctl daemon-reload
durable_systemctl enable --quiet --now "$name"
