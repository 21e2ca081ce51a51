#!/bin/sh
# Print a line for each folder with a member's data that was moved aside. Its fields are separated by tabs: the folder,
# when its database was last written, and the folder of its log if that has one of its own.
# Arguments: $1 the data directory, $2 that of the log or nothing.
# Writes: nothing.
#
# A folder lies beside the data directory, in it, or in one that was moved aside later. It has `member` in it, or is that
# directory under another name. No file is opened.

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

for place in "$1".2*[0-9] "$1"/moved-aside.* "$1".2*[0-9]/moved-aside.*; do
  case ${place#"$1"} in
    *[!A-Za-z0-9./_-]*) continue ;;
  esac
  member=$place/member
  [ -d "$member" ] || member=$place
  [ -d "$member/snap" ] || [ -d "$member/wal" ] || continue
  printf '%s\t%s\t' "$place" "$(stat -c %Y -- "$member/snap/db" 2>/dev/null)"
  [ -z "$2" ] || [ -d "$member/wal" ] || print_log_folder "$2" "${place##*.}"
  echo
done
