#!/bin/sh
# The part of `files/remove.sh` for a path in another user's directory.
# Arguments: $1 the directory, $2 a name in it.
# Writes: removes that.

. lib/durable.sh

durable_clear "$1/$2"
