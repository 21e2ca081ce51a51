#!/bin/bash
# Open TCP connections, all at once. Print one line with the outcomes, and keep them until standard input closes.
# Arguments: $1 the seconds to wait; then one word `number host port` for each connection.
# Writes: nothing.
#
# A connection that is still being tried at the end is not in the answer. One that is ready is, even if it was not
# read yet (`read -t 0` would read nothing). bash gives the kernel's reason for a failure, where SSH only says
# that it failed.

exec 3<&0 </dev/null
limit=$1
shift
left=$#
{
  for connection; do
    (
      number=${connection%% *}
      target=${connection#* }
      target=/dev/tcp/${target% *}/${target##* }
      if exec 4<>"$target"; then
        echo "$number open"
        read -r <&3
      else
        said=$( (exec 4<>"$target") 2>&1)
        said=${said%%$'\n'*}
        echo "$number ${said##*: }"
      fi 2>/dev/null
    ) &
  done
  read -r <&3
  # shellcheck disable=SC2046 # a list
  kill $(jobs -p)
} 2>/dev/null | {
  said=dialled
  end=$((SECONDS + limit))
  while [ "$left" != 0 ] && read -r -t "$((end > SECONDS ? end - SECONDS : 1))" line; do
    said="$said|$line"
    left=$((left - 1))
  done
  echo "$said"
  cat >/dev/null
}
