#!/bin/sh
# Print files of at most 1 MiB, one line of base64 each, as etcd's user reads them. An unreadable one gives an empty line.
# Arguments: $1 etcd's process id; $2 `whole`, or `certificates` for only those in each file; then the files.
# Writes: nothing.
#
# A certificate's file may hold its key as well.

. lib/as_process.sh
. lib/certificates.sh

# $1 a file. The empty line is added so that a file without certificates does not look unreadable.
content() {
  case $part in
    certificates) as_process "$pid" timeout 5 sed -nE "$only_certificates" -- "$1" && echo ;;
    whole) as_process "$pid" timeout 5 cat -- "$1" ;;
  esac
}

pid=$1
part=$2
shift 2
for file; do
  [ ! -f "$file" ] || content "$file" 2>/dev/null | head -c 1048576 | base64 -w0
  echo
done
