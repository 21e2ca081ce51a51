#!/bin/sh
# Wait until a program runs, or until it has ended. Exit 1 if the time is up.
# Arguments: $1 the program's name, $2 `running` or `ended`, $3 the seconds.
# Writes: nothing.

state() {
  if grep -qsxF -- "$1" /proc/[0-9]*/comm; then
    echo running
  else
    echo ended
  fi
}

tries=$(($3 * 2))
until [ "$(state "$1")" = "$2" ]; do
  [ $((tries -= 1)) -ge 0 ] || exit 1
  sleep 0.5
done
