#!/bin/sh
# Do what `restore/swap.sh` or `restore/put_back.sh` does, for a member that has no marker of ours.
# Arguments: $1 `swap` or `put-back`; then the first five of those scripts.
# Writes: renames.

. lib/as_owner.sh

if [ "$1" = swap ]; then
  move_out="$(cat restore/swap_out.owner.sh)"
  move_in="$(cat restore/swap_in.owner.sh)"
else
  move_out="$(cat restore/put_back_out.owner.sh)"
  move_in="$(cat restore/put_back_in.owner.sh)"
fi
shift
hand_over "$1" || exit 1
as_owner "$1" sh -c "$move_out" sh "$@" </dev/null || exit
as_owner "$1" sh -c "$move_in" sh "$@"
