#!/bin/sh
# A function for etcd's data, whose owner may be unable to reach it by its path.
#
# A container's user cannot pass Docker's directories above its volume, and root's data may lie in a user's home. Root
# then opens the directory, and its owner works through that descriptor, which no rename can redirect.

. lib/as_owner.sh
. lib/group_user.sh

opened=/proc/self/fd/6

# Lists what another user controls in the open directory, or what leads out of it. `lib/piped.sh` makes a harmless link.
list_foreign_entries() {
  find "$opened/" '(' ! -user 0 -o -type d -perm /022 -o -type l ! -lname /proc/self/fd/3 ')' -print -quit || echo unknown
}

# $1 the directory that is open. Whether no other user has chosen it by a link.
is_opened_as_named() {
  [ "$(readlink "$opened")" != "$1" ] || return 0
  find_user_directory "${1%/*}"
  [ -z "$user_directory" ] && [ ! -L "$1" ]
}

# $1 the directory that is open, $2 the script's next argument. Whether no other user has chosen the directory, or could
# mislead root in it. Root does not follow a second path, which is that of a separate log.
is_safe_when_opened() {
  is_opened_as_named "$1" || return 1
  [ -O "$opened" ] || return 0
  [ "$2" = "${2#/}" ] && [ -z "$(list_foreign_entries)" ]
}

# $1 a directory of `lib/group_user.sh`, $2 a script; then more arguments. Runs it as etcd's user with the directory's group.
as_group_user() {
  exec 6<"$1/"
  if ! is_opened_as_named "$1" || ! find_group_user "$opened"; then
    echo "$1 is writable by its group, and must not be reached through a link" >&2
    return 1
  fi
  owner_script=$2
  shift 2
  group=$(stat -L -c %g "$opened") || return
  as_owner / setpriv --reuid="$group_user" --regid="$group" --clear-groups -- sh -c "$owner_script" sh "$opened" "$@"
}

# $1 the data directory, $2 a script, $3 that directory or one inside it; then more arguments. The script gets $3 first.
# If a restore has moved the data aside, the owner of the directory above it counts: that user can change the names in it.
as_data_owner() {
  data_directory=${1%/moved-aside.*}
  owner_script=$2
  work_directory=$3
  shift 3
  if find_group_user "$work_directory"; then
    as_group_user "$work_directory" "$owner_script" "$@"
    return
  fi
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
