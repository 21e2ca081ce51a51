#!/bin/sh
# Run a script that may never end, and end it when our input closes.
# Arguments: $1 seconds between SIGTERM and SIGKILL, $2 the script.
# Writes: what the script writes.
#
# The script reads from a pipe that is made without a file: Linux opens the other end of a pipe by its name in
# /proc. Our input stays open as long as the script is wanted, so its data comes in pieces, each after its size,
# and 0 after the last.

exec 3<&0
: | {
  exec 5<&0 4>/proc/self/fd/0 </dev/null
  setsid sh -c "$2" <&5 3<&- 4>&- 5<&- &
  script_pid=$!
  {
    exec 5<&-
    while read -r size && [ "${size:-0}" -gt 0 ] && dd bs="$size" count=1 iflag=fullblock status=none >&4; do
      :
    done
    exec 4>&-
    cat
    kill -- -$script_pid && sleep "$1" && kill -s KILL -- -$script_pid
  } <&3 >/dev/null 2>&1 &
  reader_pid=$!
  exec 3<&- 4>&- 5<&-
  wait $script_pid
  code=$?
  kill $reader_pid 2>/dev/null
  exit $code
}
