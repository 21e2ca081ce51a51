#!/bin/sh
# Remove what a deploy installed.
# Arguments: $1 a directory of certificates, of which only our generations go; then, up to `--`, paths to remove;
# then directories to remove if they are empty.
# Writes: removes those.

. lib/as_data_owner.sh
. lib/durable.sh
. lib/durable_as_owner.sh
. lib/hand_over.sh
. lib/take_away.sh

four='[0-9a-f][0-9a-f][0-9a-f][0-9a-f]'
generation=$four$four$four$four
sets=".etcdctl-remote.* $generation current"
find_user_directory "$1"
if [ -d "$1" ] && [ -z "$user_directory" ]; then
  (cd -- "$1" && for entry in $sets; do
    take_away "$entry" || exit
  done) || exit 1
elif [ -d "$1" ]; then
  hand_over "$1" "$sets" || exit 1
  # shellcheck disable=SC2086 # patterns
  durable_as_owner "$1" durable_remove_tree "$1"/.etcdctl-remote.* "$1"/$generation "$1/current" || exit 1
fi
shift
while [ "$1" != -- ]; do
  if [ -e "$1" ] || [ -L "$1" ]; then
    find_user_directory "${1%/*}"
    if [ -z "$user_directory" ] && ! find_group_user "${1%/*}"; then
      take_away "$1"
    else
      hand_over "$1" '* .[!.]*' && as_data_owner "$1" "$(cat files/remove.owner.sh)" "${1%/*}" "${1##*/}"
    fi || exit 1
  fi
  shift
done
shift
durable_remove_if_empty "$@"
