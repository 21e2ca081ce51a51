#!/bin/sh
# Call one function of `lib/durable.sh`, for `durable_as_owner`.
# Arguments: the function and its arguments.
# Writes: what the function writes.

. lib/durable.sh

"$@"
