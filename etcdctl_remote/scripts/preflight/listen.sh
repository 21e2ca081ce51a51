#!/bin/sh
# Listen on addresses until standard input closes. Print one line once all listen or have failed.
# Arguments: $1 the seconds after which it ends anyway; then one word `address:port target` for each listener.
# With the target `-`, connections wait in the kernel's queue.
# Writes: no file; it occupies the ports.

for folder in /usr/lib/systemd /lib/systemd; do
  [ -x $folder/systemd-socket-proxyd ] && proxyd=$folder/systemd-socket-proxyd
done
exec 3<&0
life=$1
shift
wanted=$#
{
  for listener; do
    address=${listener% *}
    target=${listener##* }
    if [ "$target" = - ]; then
      set -- sleep "$life"
    else
      set -- "$proxyd" "$target"
    fi
    systemd-socket-activate -l "$address" "$@" </dev/null 3<&- 2>&1 &
    pids="$pids $!"
  done
  timeout "$life" cat <&3 >/dev/null
  # shellcheck disable=SC2086 # a list
  kill $pids
} 2>/dev/null | {
  said=
  while read -r line; do
    case $line in
      'Listening on '*)
        said="$said|"
        wanted=$((wanted - 1))
        ;;
      'Failed to listen on '*)
        said="$said|${line#Failed to listen on }"
        wanted=$((wanted - 1))
        ;;
      *) continue ;;
    esac
    if [ $wanted = 0 ]; then
      echo "doors$said"
    fi
  done
}
