#!/bin/sh
# A function for etcd's data, whose owner may be unable to reach it by its path.
#
# A container's user cannot pass Docker's directories above its volume, and root's data may lie in a user's home. Root
# then opens the directory, and its owner works through that descriptor, which no rename can redirect.

. lib/as_owner.sh

opened=/proc/self/fd/6

# Lists what another user controls in the open directory, or what leads out of it. `lib/piped.sh` makes a harmless link.
list_foreign_entries() {
  find "$opened/" '(' ! -user 0 -o -type d -perm /022 -o -type l ! -lname /proc/self/fd/3 ')' -print -quit || echo unknown
}

# $1 the directory that is open, $2 the script's next argument. Whether no other user has chosen the directory by a link,
# or could mislead root in it. Root does not follow a second path, which is that of a separate log.
is_safe_when_opened() {
  if [ "$(readlink "$opened")" != "$1" ]; then
    find_user_directory "${1%/*}"
    [ -z "$user_directory" ] && [ ! -L "$1" ] || return 1
  fi
  [ -O "$opened" ] || return 0
  [ "$2" = "${2#/}" ] && [ -z "$(list_foreign_entries)" ]
}

# $1 the data directory, $2 a script, $3 that directory or one inside it; then more arguments. The script gets $3 first.
# If a restore has moved the data aside, the owner of the directory above it counts: that user can change the names in it.
as_data_owner() {
  data_directory=${1%/moved-aside.*}
  owner_script=$2
  work_directory=$3
  shift 3
  find_user_directory "$data_directory"
  if [ -z "$user_directory" ] && [ -d "$work_directory" ]; then
    data_directory=$work_directory
    find_user_directory "$data_directory"
  fi
  if [ -n "$user_directory" ] && [ -d "$work_directory" ] && ! as_owner "$data_directory" test -w "$work_directory"; then
    exec 6<"$work_directory/"
    if is_safe_when_opened "$work_directory" "${1-}"; then
      data_directory=$opened
      [ ! -O "$opened" ] || data_directory=/
      work_directory=$opened
    else
      exec 6<&-
    fi
  fi
  as_owner "$data_directory" sh -c "$owner_script" sh "$work_directory" "$@"
}
