#!/bin/sh
# A function that gives root's files to the owner of their directory.

. lib/as_owner.sh
. lib/durable.sh

# $1 a directory of data or backups, $2 the names in it (default: etcd's and ours). Gives root's files there to its
# owner. An etcd that ran as root, or an older etcdctl-remote, may have left them. `chown -hR` follows no link.
hand_over() {
  [ -d "$1" ] || return 0
  (
    cd -P -- "$1" && [ ! -O . ] || exit 0
    owner_ids=$(stat -c %u:%g .) || exit
    names='member wal.tmp moved-aside.* etcdctl-remote.restored* *-????????T??????Z.db*'
    if [ -L wal ]; then
      names="$names wal *.wal [01].tmp"
    elif [ ! -e member ] && [ ! -e wal/wal ]; then # in a data directory, it is `paths.wal` or someone else's
      names="$names wal"
    fi
    for made in ${2:-$names}; do
      [ -e "$made" ] || [ -L "$made" ] || continue
      [ -n "$(find "./$made" -user 0 -print -quit 2>/dev/null)" ] || continue
      chown -hR --from=0 -- "$owner_ids" "./$made" && sync_tree "./$made" as_owner . || exit
    done
  )
}
