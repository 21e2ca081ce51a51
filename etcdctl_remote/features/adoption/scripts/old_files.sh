#!/bin/sh
# Print which of the old installation's files are missing, which no package owns, and the version of its etcd.
# Arguments: the files.
# Writes: nothing.

. lib/owned.sh
. lib/version_of.sh

for file; do
  [ -f "$file" ] || {
    printf '%s\n' "missing=$file"
    continue
  }
  owned "$file" || printf '%s\n' "unowned=$file"
  version_of "$file"
done
exit 0
