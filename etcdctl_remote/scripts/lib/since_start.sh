#!/bin/sh
# Functions that tell whether a file is as it was when a process started. They go by ctime, which nobody can set, and
# which a change of content, owner or mode moves.

# $1 a process id. Prints its start as a Unix time; nothing if it does not run.
print_start() {
  ticks=$(sed -nE 's/.*[)] ([^ ]+ ){19}([0-9]+).*/\2/p' "/proc/$1/stat")
  [ -n "$ticks" ] || return 0
  kernel_boot=$(sed -n 's/^btime //p' /proc/stat)
  now=$(date +%s%N)
  read -r uptime _ </proc/uptime
  # In hundredths of a second. The uptime is the more exact, unless it is that of a container.
  boot=$((${now%???????} - ${uptime%.*}${uptime#*.}))
  [ "$boot" -le $((kernel_boot * 100 + 100)) ] || boot=$((kernel_boot * 100))
  echo $((boot + ticks)) | sed 's/..$/.&/'
}

# $1 a start, $2 a path. The links and folders on the way count too, except for a folder that has only other entries,
# which makes its two times equal.
is_unchanged() {
  started=$1
  entry=$2
  [ -n "$started" ] && find -H "$entry" -maxdepth 0 ! -newerct "@$started" | grep -q . || return 1
  set --
  while [ "$entry" != "${entry%/*}" ]; do
    set -- "$@" "$entry"
    [ ! -d "$entry" ] || set -- "$@" "$entry/"
    entry=${entry%/*}
  done
  ! find "$@" -maxdepth 0 -newerct "@$started" -printf '%y %C@ %T@\n' | grep -qvE '^d ([^ ]+) \1$'
}
