#!/bin/sh
# Replay a log on the operator's computer, in the current directory: see `lib/replay.sh`.
# Arguments: $1 the folder of the programs.
# Writes: files in the current directory, which the caller removes.

. lib/replay.sh

programs=$1
umask 077
replay
exit 0
