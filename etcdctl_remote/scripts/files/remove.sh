#!/bin/sh
# Remove what a deploy installed.
# Arguments: $1 a directory of certificates, of which only our generations go; then, up to `--`, paths to remove;
# then directories to remove if they are empty.
# Writes: removes those.

. lib/as_owner.sh
. lib/take_away.sh

four='[0-9a-f][0-9a-f][0-9a-f][0-9a-f]'
sets=".etcdctl-remote.* $four$four$four$four current"
# shellcheck disable=SC2016 # the inner shell expands it
removal='if mountpoint -q -- "$1"; then
  find "$1" -mindepth 1 -delete
else
  rm -rf -- "$1"
fi'
find_user_directory "$1"
if [ -d "$1" ] && [ -z "$user_directory" ]; then
  (cd -- "$1" && for entry in $sets; do
    take_away "$entry" || exit
  done) || exit 1
elif [ -d "$1" ]; then
  # shellcheck disable=SC2016 # the inner shell expands it
  hand_over "$1" "$sets" && as_owner "$1" sh -c 'cd -- "$1" && rm -rf -- $2' sh "$1" "$sets" || exit 1
fi
shift
while [ "$1" != -- ]; do
  if [ -e "$1" ] || [ -L "$1" ]; then
    find_user_directory "${1%/*}"
    if [ -z "$user_directory" ]; then
      take_away "$1"
    else
      hand_over "$1" '* .[!.]*' && as_owner "$1" sh -c "$removal" sh "$1"
    fi || exit 1
  fi
  shift
done
shift
for parent; do
  rmdir -- "$parent" 2>/dev/null
done
exit 0
