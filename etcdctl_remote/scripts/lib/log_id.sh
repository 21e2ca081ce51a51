#!/bin/sh
# A function that tells a log from one that began anew in its place, whose member and first records may be the same.

# $1 the directory with the log's files, which etcd makes with the log. Prints its inode and its time of birth, or 0 for
# that time if the file system has none.
log_id() {
  stat -c %i-%W -- "$1"
}
