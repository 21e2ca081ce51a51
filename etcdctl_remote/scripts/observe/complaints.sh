#!/bin/sh
# Print the end of etcd's journal as JSON, without what explains no failure: info lines, and the frames of a stack.
# Arguments: $1 the number of entries to look at.
# Writes: nothing.

journalctl -q --no-pager --all -u etcd.service -n "$1" -o json \
  --output-fields=MESSAGE,PRIORITY,_PID,_SYSTEMD_INVOCATION_ID,INVOCATION_ID |
  grep -v -e '"{\\"level\\":\\"\(info\|debug\)' -e '"MESSAGE":"\(\\t\|[a-z][^ "(]*[./][^ "(]*(\|created by \)'
