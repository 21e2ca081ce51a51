#!/bin/sh
# Print a line for each folder with a member's data that was moved aside. Its fields are separated by tabs: the folder,
# when its database was last written, and the folder of its log if that has one of its own.
# Arguments: $1 the data directory, $2 that of the log or nothing; then other directories in which a member has run.
# Writes: nothing.
#
# A folder has `member` in it, or is that directory under another name. No file is opened.

. lib/moved_aside.sh

# $1 the directory of the log, $2 what the names of a moved folder and of its log end with.
print_log_folder() {
  for log in "$1.$2" "$1/moved-aside.$2" "$1".2*[0-9]/"moved-aside.$2"; do
    for file in "$log"/wal/*.wal "$log"/*.wal; do
      [ -e "$file" ] || continue
      printf %s "$log"
      return
    done
  done
}

# $1 a folder
print_folder() {
  member=$1/member
  [ -d "$member" ] || member=$1
  [ -d "$member/snap" ] || [ -d "$member/wal" ] || return 0
  printf '%s\t%s\t' "$1" "$(stat -c %Y -- "$member/snap/db" 2>/dev/null)"
  [ -z "$wal" ] || [ -d "$member/wal" ] || print_log_folder "$wal" "${1##*.}"
  echo
}

data=$1
wal=$2
shift 2
each_moved_aside "$data" print_folder
wal=''
for other; do
  [ "$other" -ef "$data" ] || print_folder "$other"
done
