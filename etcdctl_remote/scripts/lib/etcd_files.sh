#!/bin/sh
# Functions that tell etcd's files from those of others. A data directory can also be a user's home, for example.
#
# In an adopted `wal-dir`, the log's files lie in the directory itself, and `wal` is a link to `.` until the member gets a
# new log. Such files move with the link, and before it: etcd sees them only through the link.

# $1 a path in a directory, $2 what that directory is for: `member` or `wal`. Whether etcd or one of our tasks made it.
is_etcd_file() {
  case $2/${1##*/} in
    member/member | wal/wal | */wal.tmp | */.touch) ;;
    */moved-aside.* | */etcdctl-remote.restored | */etcdctl-remote.restored.new | */etcdctl-remote.identity | */.etcdctl-remote*) ;;
    wal/*.wal | wal/*.wal.broken | wal/[01].tmp) [ -L "${1%/*}/wal" ] ;;
    *) return 1 ;;
  esac
}

# $1 a directory, $2 what it is for. Whether it has files of others; sets `other_name` to the first.
has_other_files() {
  for entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do
    other_name=${entry##*/}
    [ -e "$entry" ] || [ -L "$entry" ] || continue
    [ "$other_name" = lost+found ] || is_etcd_file "$entry" "$2" || return 0
  done
  return 1
}
