#!/bin/sh
# A function for a single change in another user's directory.

. lib/as_owner.sh

# $1 the directory; then a function of `lib/durable.sh` and its arguments
durable_as_owner() {
  owned_directory=$1
  shift
  as_owner "$owned_directory" sh -c "$(cat files/durable.owner.sh)" sh "$@"
}
