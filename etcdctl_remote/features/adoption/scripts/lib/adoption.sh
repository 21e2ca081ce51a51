#!/bin/sh
# Functions for the record of an adoption, the directory `$record`, which only root can enter:
#
#   unit             the name of the old unit             enabled    exists if that unit started at boot
#   obsolete         what only the old unit needs         programs/  the files that our links and wrapper replaced
#   staged.service   our unit, while the old one runs     units/     the unit files and drop-ins that ours replaced
#   adopted.service  the same file, once ours runs        rights     the former owner and mode of the releases' directory
#
# A kept file's name is its path, with `|` for each `/`.

. lib/durable.sh

# $1 a folder of the record; then paths. Copies those that exist, unless the folder has them.
keep() {
  folder=$1
  shift
  durable_mkdir "$folder" || return
  for path; do
    copy=$folder/$(printf %s "$path" | tr / '|')
    [ -e "$path" ] || [ -L "$path" ] || continue
    if [ -e "$copy" ] || [ -L "$copy" ]; then
      continue
    fi
    new=$folder/.new
    rm -rf -- "$new" && cp -a -- "$path" "$new" && durable_publish "$new" "$copy" || return
  done
}

# $1 a folder of the record. Puts its files back, each by a rename. A directory's files join those that are there.
put_back() {
  for copy in "$1"/\|*; do
    [ -e "$copy" ] || [ -L "$copy" ] || continue
    path=$(printf %s "${copy##*/}" | tr '|' /)
    if [ -d "$copy" ] && [ ! -L "$copy" ]; then
      durable_mkdir "$path" && cp -a -- "$copy/." "$path" && sync_tree "$path/" # older uutils fail with -T on a directory
    else
      new=$path.etcdctl-remote
      cp -aT --remove-destination -- "$copy" "$new" && durable_publish "$new" "$path"
    fi || return
  done
}

# $1 the record, $2 the directory of our releases
put_back_rights() {
  read -r owner mode <"$1/rights" && chown -- "$owner" "$2" && chmod -- "$mode" "$2" && sync_paths "$2/"
}

# $1 a unit file: whether we wrote it
is_ours() {
  grep -qs ETCDCTL_REMOTE_DIGEST= -- "$1"
}

# $1 the record, $2 the path of our unit. Moves the old unit and the drop-ins into the record. Needs `set -e`.
replace_unit() {
  record=$1
  ours=$2
  read -r old <"$record/unit"
  theirs=${ours%/*}/$old
  if [ -e "$record/staged.service" ]; then
    if [ "$old" != etcd.service ] && [ "$(readlink -- "$theirs")" != /dev/null ]; then
      keep "$record/units" "$theirs"
      durable_systemctl disable --quiet --now -- "$old"
      durable_link /dev/null "$theirs"
    fi
    set -- "$ours.d" "${ours%/*}.control/etcd.service.d" /run/systemd/system/etcd.service.d \
      /usr/lib/systemd/system/etcd.service.d
    is_ours "$ours" || keep "$record/units" "$ours"
    keep "$record/units" "$@"
    new=$ours.etcdctl-remote
    install -m 644 -- "$record/staged.service" "$new"
    durable_publish "$new" "$ours"
    durable_remove_tree "$@"
    durable_move "$record/staged.service" "$record/adopted.service"
  fi
  durable_systemctl enable --quiet --no-reload etcd.service
  # The reload comes last: after an `enable`, the systemd of Debian 13 reports every unit as changed.
  systemctl daemon-reload
}
