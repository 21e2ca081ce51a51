#!/bin/sh
# Functions that change files, and return only when the change is on the disk. So a power cut leaves what a kill would.
#
# Every script writes, renames and removes through these. What takes several commands is prepared under a temporary name,
# `$new`, and put in place by `durable_publish`. Any other command that writes is followed at once by a `sync_…`.
# No whole file system is synced: that would also write the data of other programs, while etcd waits for the disk.

sync_flags=

# GNU's `sync` calls fsync, which includes owner and mode. That of uutils flushes the whole machine unless it gets `-d`.
choose_sync_flags() {
  [ -z "$sync_flags" ] || return 0
  case $(sync --version 2>/dev/null) in
    *GNU*) sync_flags=-- ;;
    *) sync_flags='-d --' ;;
  esac
}

# Files and directories. A directory's entries are synced, but not their contents.
sync_paths() {
  [ $# != 0 ] || return 0
  choose_sync_flags
  # shellcheck disable=SC2086 # one or two words
  sync $sync_flags "$@"
}

# Paths that were created or removed. With the final slash only a directory is opened, whatever its owner puts there.
sync_parents() {
  previous_parent=
  for changed_path; do
    shift
    case $changed_path in
      */?*) changed_path=${changed_path%/?*}/ ;;
      *) changed_path=./ ;;
    esac
    if [ "$changed_path" != "$previous_parent" ] && [ -d "$changed_path" ]; then
      set -- "$@" "$changed_path"
    fi
    previous_parent=$changed_path
  done
  sync_paths "$@"
}

# $1 a path, which is synced with all that is below it; then, in another user's directory, `as_owner DIRECTORY`.
# What that user cannot read, such as `lost+found`, is left out.
sync_tree() {
  choose_sync_flags
  (
    synced_tree=$1
    shift
    case $synced_tree in
      /*) cd / || exit ;; # `find` fails in a directory that it cannot enter, such as the home of the SSH user
    esac
    # shellcheck disable=SC2086 # one or two words
    "$@" find "$synced_tree" ! -readable -prune -o \( -type f -o -type d \) -exec sync $sync_flags {} +
  )
}

# $1 a directory. Creates it and its parents, if they are missing.
durable_mkdir() {
  [ ! -d "$1/" ] || return 0
  case $1 in
    */*) durable_mkdir "${1%/*}" || return ;;
  esac
  mkdir -p -- "$1" && sync_parents "$1/." "$1"
}

# $1 a path whose contents are on the disk, $2 its new name
durable_move() {
  mv -fT -- "$1" "$2" && sync_parents "$2" "$1"
}

# $1 a directory; then paths whose contents are on the disk. One `mv` moves them all, in this order.
durable_move_into() {
  target_directory=$1
  shift
  mv -f -t "$target_directory/" -- "$@" && sync_parents "$target_directory/." "$@"
}

# $1 a file or directory that was just written, $2 its final name
durable_publish() {
  sync_tree "$1" && durable_move "$1" "$2"
}

# $1 a file, $2 its new content. It has the old content until the new one is complete.
durable_write() {
  set -- "$1" "$2" "${1%/*}/.etcdctl-remote.new"
  if ! printf %s "$2" >"$3" || ! sync_paths "$3"; then
    rm -f -- "$3"
    return 1
  fi
  durable_move "$3" "$1"
}

# $1 a file, $2 its new content. It needs no room for a second file, but a power cut can leave the file empty.
durable_overwrite() {
  printf %s "$2" >"$1" && sync_paths "$1" "${1%/*}/"
}

# $1 a link's target, $2 the link
durable_link() {
  ln -sfT -- "$1" "$2" && sync_parents "$2"
}

# Files and links, which need not exist
durable_remove() {
  rm -f -- "$@" && sync_parents "$@"
}

# Paths, which need not exist, with all that is below them
durable_remove_tree() {
  rm -rf -- "$@" && sync_parents "$@"
}

# $1 a path. Removes it with all that is below it, or empties it if it is a mount point.
durable_clear() {
  if mountpoint -q -- "$1"; then
    find "$1" -mindepth 1 -delete && sync_paths "$1"
  else
    durable_remove_tree "$1"
  fi
}

# Directories. One that cannot be removed, because it has entries or is a mount point, stays.
durable_remove_if_empty() {
  for empty_directory; do
    if rmdir -- "$empty_directory" 2>/dev/null; then
      sync_parents "$empty_directory" || return
    fi
  done
}

# `enable` or `disable`, and its arguments. systemd does not sync the links.
durable_systemctl() {
  systemctl "$@" && sync_parents /etc/systemd/system/*.wants/. /etc/systemd/system/*.requires/. /etc/systemd/system/.
}
