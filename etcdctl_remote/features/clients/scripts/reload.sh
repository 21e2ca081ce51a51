#!/bin/sh
# Run a client's `reload` from the inventory, wait for its `ready`, and record which files it now uses. It also runs on
# the operator's computer.
# Arguments: $1 the link that records it, or nothing, $2 the name of the files' directory, $3 `reload`, $4 `ready`, $5 the
# seconds to wait for that.
# Writes: the link, and whatever the two commands write.
#
# Exit 69: `ready` did not succeed.

. lib/durable.sh

sh -c "$3" </dev/null >&2 || exit 1
end=$(($(date +%s) + $5))
until said=$(sh -c "$4" </dev/null 2>&1); do
  [ "$(date +%s)" -lt "$end" ] || {
    printf '%s\n' "$said" >&2
    exit 69
  }
  sleep 1
done
[ -z "$1" ] || durable_link "$2" "$1"
