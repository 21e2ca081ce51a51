#!/bin/sh
# A function that makes a directory and gives it to a user.

. lib/durable.sh
. lib/hand_over.sh

# $1 a directory, $2 its mode, $3 its owner and group. Creates it if it is missing, and sets mode and owner. If another
# user owns the parent, the directory may become a link at any moment, so it is entered first and then checked. The former
# owner's files in it change owner too: a user who was deleted and created again has a new id. Of root's, only etcd's do.
directory() {
  follow "$1"
  set -- "$real_path" "$2" "$3"
  parent_directory=${1%/*}/
  [ -d "$1" ] || { (
    umask 022
    durable_mkdir "${1%/*}"
  ) && durable_mkdir "$1"; } || return
  choose_sync_flags # once, and not in each subshell
  (
    cd -P -- "$1" || exit
    find_user_directory "$parent_directory"
    [ -z "$user_directory" ] || [ "$(pwd -P)" = "$(cd -P -- "$parent_directory" && pwd -P)/${1##*/}" ] ||
      {
        echo "$1 is a symbolic link inside $user_directory, which is not owned by root" >&2
        exit 1
      }
    former_owner=$(stat -c %u .) && chown -- "$3" . && chmod -- "$2" . && sync_paths . || exit
    [ "$former_owner" != 0 ] || {
      hand_over .
      exit
    }
    if [ ! -O . ] && [ "$former_owner" != "$(stat -c %u .)" ]; then
      chown -hR --from="$former_owner" -- "$3" . && sync_tree . as_owner .
    fi
  )
}
