#!/bin/sh
# Print the end of etcd's journal as JSON, without what explains no failure: info lines, and the frames of a stack.
# The line that names a `wal-dir` stays, because it tells whose log a panic is about.
# Arguments: $1 the number of entries to look at.
# Writes: nothing.

journalctl -q --no-pager --all -u etcd.service -n "$1" -o json \
  --output-fields=MESSAGE,PRIORITY,_PID,_SYSTEMD_INVOCATION_ID,INVOCATION_ID |
  sed -e '/\\"wal-dir\\":\\"\//b' -e '/"{\\"level\\":\\"\(info\|debug\)/d' \
    -e '\#"MESSAGE":"\(\\t\|[a-z][^ "(]*[./][^ "(]*(\|created by \)#d'
