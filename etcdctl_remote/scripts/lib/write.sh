#!/bin/sh
# Functions that write files atomically: `receive` puts them beside their places and verifies them, `put_in_place`
# renames them.
#
# Both take the same entries, each one word:
#   sum=SHA256       of all contents, in the order of the files     need=KIB     the room that they take
#   dir=PATH dir=MODE dir=OWNER                                     a directory to make, or to give mode and owner
#   aside=PATH       a temporary directory in each directory that gets files or links
#   file=PATH        a file in a temporary directory                link=PATH    a link in one
#   path=PATH        where a file goes                              generations=DIRECTORY  has the link `current`
#   owner=USER:GROUP an owner other than root                       USER:GROUP=PATH        a file of that owner
# Exit 28: no room. Exit 65: what arrived is not what was sent.

. lib/as_owner.sh
. lib/directory.sh
. lib/durable.sh
. lib/room.sh
. lib/sweep.sh

set -eu
umask 077

# A trap cannot rely on "$@", so the temporary directories stand in a list. A newline alone could be part of a name.
asides=''
separator='//
'

discard() {
  set --
  while [ -n "$asides" ]; do
    set -- "$@" "${asides%%"$separator"*}"
    asides=${asides#*"$separator"}
  done
  durable_remove_tree "$@"
}

# $1 a prefix, $2 a function; then the entries. Calls the function once, with the values of all entries that
# begin so: one `chown` or `mv` serves many files.
with() {
  prefix=$1
  call=$2
  shift 2
  for word; do
    shift
    case $word in
      "$prefix"*) set -- "$@" "${word#*=}" ;;
    esac
  done
  [ $# = 0 ] || "$call" "$@"
}

# The entries; the tar comes on standard input. SIGPIPE is ignored, so that a broken link cannot prevent the cleanup.
receive() {
  trap discard EXIT
  trap 'trap "" HUP INT TERM; exit 143' HUP INT TERM
  trap '' PIPE
  for entry; do
    case $entry in
      sum=*) sum=${entry#*=} ;;
      need=*) need=${entry#*=} ;;
    esac
  done
  with dir= make_directories "$@"
  with aside= unpack "$@"
  with file= verify "$@"
  for entry; do
    case $entry in
      owner=*)
        owner=${entry#*=}
        with "$owner=" set_owner "$@"
        ;;
    esac
  done
  with file= sync_paths "$@"
}

# The entries. All files take their places before the first link does.
put_in_place() {
  former=
  with generations= note_current "$@"
  for kind in file link; do
    for entry; do
      case $entry in
        aside=*)
          aside=${entry#*=}
          with "$kind=$aside/" "move_${kind}s" "$@"
          ;;
      esac
    done
  done
  ! command -v restorecon >/dev/null || with path= relabel "$@"
  with generations= retire "$@"
}

make_directories() {
  while [ $# -gt 0 ]; do
    directory "$1" "$2" "$3"
    shift 3
  done
}

unpack() {
  for aside; do
    asides=$asides$aside$separator
    [ -d "${aside%/*}/" ] || (
      umask 022
      durable_mkdir "${aside%/*}"
    )
    sweep "${aside%/*}"
  done
  mkdir -- "$@"
  tar -xmpf - -C / --no-same-owner || {
    require_room "$need" "$@"
    exit 65
  }
}

verify() {
  checksum=$(cat -- "$@" | sha256sum)
  [ "${checksum%% *}" = "$sum" ] || {
    echo "the upload arrived with a wrong checksum" >&2
    exit 65
  }
}

set_owner() {
  chown -h -- "$owner" "$@"
}

move_files() {
  durable_move_into "${aside%/*}" "$@"
}

# The `mv` of older uutils refuses a link that leads nowhere yet. Its `ln` removes the old link an instant before.
move_links() {
  mv -f -t "${aside%/*}/" -- "$@" 2>/dev/null || :
  sync_parents "$aside"
  for link; do
    [ ! -L "$link" ] || durable_link "$(readlink -- "$link")" "${aside%/*}/${link##*/}"
  done
}

relabel() {
  restorecon -- "$@"
  sync_paths "$@"
}

note_current() {
  former=$(readlink -- "$1/current" || :)
}

# $1 a directory of generations, with the link `current` to one of them. That one stays, and so does `$former`, which
# the link named before. Only names of 16 hexadecimal digits are removed.
retire() {
  now=$(readlink -- "$1/current") || return 0
  [ -n "$former" ] && [ "$former" != "$now" ] || return 0
  for old in "$1"/????????????????; do
    case ${old##*/} in
      *[!0-9a-f]* | "$now" | "$former") continue ;;
    esac
    [ ! -d "$old" ] || [ -L "$old" ] || durable_remove_tree "$old"
  done
}
