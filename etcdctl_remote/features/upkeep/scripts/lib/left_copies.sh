#!/bin/sh
# A function that finds what a killed defragmentation left. Including this reads the list of open files from
# standard input.
#
# A copy is left over if no process has it open and it is ten seconds old: etcd closes a finished copy and renames
# it at once. Only root sees all open files, so root passes the list to the directory's owner.

open=$(cat)

# $1 the directory `member`, $2 a function that gets each copy
each_copy() {
  for copy in "$1"/snap/db.tmp.*; do
    case $open in
      *"/${copy##*/}"*) continue ;;
    esac
    [ ! -f "$copy" ] || [ $(($(date +%s) - $(stat -c %Y -- "$copy"))) -lt 10 ] || "$2" "$copy"
  done
}
