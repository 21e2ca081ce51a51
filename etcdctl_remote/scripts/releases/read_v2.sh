#!/bin/sh
# Print what a member's files have of the v2 API: its newest raft snapshot, and whether its log has such requests.
# Arguments: $1 the data directory, $2 the directory with the log's files.
# Writes: nothing.
#
# In the log, a request has its method as field 2 and its path as field 3. etcd's own have paths below /0.

. lib/as_owner.sh
. lib/section.sh

for newest in "$1"/member/snap/*.snap; do :; done
if [ -f "$newest" ]; then
  section snapshot
  as_owner "$1" base64 -w0 -- "$newest" || exit 1
  echo
fi
section log
request=$(printf '\022.((PUT|POST|DELETE)\032..?/[12]|(QGET|SYNC)\032)')
! as_owner "$1" grep -qazE -D skip -e "$request" -- "$2"/*.wal || echo requests
