#!/bin/sh
# A function that prints the directories which a user cannot pass.

# $1 a user, who need not exist yet; then paths. Looks at and above each path and its link target. Root enters each
# directory first, so one closed directory does not hide the next. The kernel decides, so groups and ACLs count.
closed() (
  account=$1
  shift
  paths=$(
    printf '%s\n' "$@"
    readlink -m -- "$@"
  )
  set --
  while IFS= read -r path; do
    while [ -n "$path" ]; do
      set -- "$@" "$path/"
      case $path in
        /*) path=${path%/*} ;;
        *) path= ;;
      esac
    done
  done <<EOF
$paths
EOF
  find "$@" -maxdepth 0 ! -perm -111 | sort -u | while IFS= read -r path; do
    uid=$(id -u -- "$account")
    gid=$(getent group "$account")
    gid=${gid%:*}
    gid=${gid##*:}
    groups=$(id -G -- "$account" | tr ' ' ,)
    # shellcheck disable=SC2016 # the inner shell expands it
    cd -P -- "$path" && setpriv --reuid="${uid:-65534}" --regid="${gid:-65534}" --groups="${groups:-65534}" -- \
      sh -c '[ -x . ] || printf "%s\n" "$1"' sh "$PWD"
  done
)
