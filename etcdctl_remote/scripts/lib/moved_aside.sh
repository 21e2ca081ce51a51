#!/bin/sh
# A function that finds the folders which were moved aside from a directory. It starts no program.

# $1 the directory, $2 a function to call with each folder. A folder lies beside the directory, in it, or in one that was
# moved aside later.
each_moved_aside() {
  for moved_folder in "$1".2*[0-9] "$1"/moved-aside.* "$1".2*[0-9]/moved-aside.*; do
    case ${moved_folder#"$1"} in
      *[!A-Za-z0-9./_-]*) ;;
      *) "$2" "$moved_folder" ;;
    esac
  done
}
