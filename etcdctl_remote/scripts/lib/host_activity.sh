#!/bin/sh
# Functions that print whether the host has just booted, is shutting down, or installs packages.
#
# A container shares the machine's uptime, so the start of PID 1 is printed too. systemd says `stopping` once a
# job for shutdown.target is queued, but not while it is still starting. dpkg and rpm lock by fcntl, which flock
# does not see. An inode number in /proc/locks may belong to another file system, so the process must have this
# very file open.

# Sets `manager` to what systemd says of itself.
host_activity() {
  read -r up _ </proc/uptime && printf 'uptime=%s\n' "$up"
  read -r stat </proc/1/stat && printf 'stat=%s\n' "${stat##*) }"
  manager=$(systemctl show -p SystemState -p UserspaceTimestampMonotonic -p Version -p UnitPath -p Environment)
  while IFS= read -r line; do
    case $line in UnitPath=*|Environment=*) ;; *) printf '%s\n' "$line" ;; esac
  done <<EOF
$manager
EOF
  case $manager in *SystemState=starting*|*SystemState=initializing*)
    systemctl list-jobs --plain --no-legend 2>/dev/null | sed 's/^/job=/' ;;
  esac
  f=/run/systemd/shutdown/scheduled
  [ -e "$f" ] && sed 's/^/scheduled=/' "$f"
  f=/run/nologin
  [ -e "$f" ] && printf 'nologin=%s: %s\n' "$f" "$(head -c 200 -- "$f" | tr '\n' ' ')"
  set --
  for f in /var/lib/dpkg/lock-frontend /var/lib/dpkg/lock /var/lib/rpm/.rpm.lock \
    /usr/lib/sysimage/rpm/.rpm.lock; do [ -e "$f" ] && set -- "$@" "$f"; done
  [ $# = 0 ] || locked "$@"
  for f in /run/dnf.pid /run/yum.pid; do
    read -r p 2>/dev/null <"$f" && read -r name 2>/dev/null <"/proc/$p/comm" && printf 'pid=%s|%s|%s\n' "$f" "$p" "$name"
  done
}
locked() {
  inodes=
  for i in $(stat -L -c %i -- "$@"); do inodes=$inodes${inodes:+'|'}$i; done
  [ -n "$inodes" ] || return 0
  grep -E "^[0-9]+: (POSIX|OFDLCK) .* WRITE .*:($inodes) " /proc/locks |
    while read -r _ kind _ _ p inode _; do
      for f do
        [ "$(stat -L -c %i -- "$f")" = "${inode##*:}" ] || continue
        for d in /proc/"$p"/fd/*; do
          [ "$kind" = OFDLCK ] || [ "$d" -ef "$f" ] || continue
          name=; read -r name 2>/dev/null <"/proc/$p/comm"
          printf 'lock=%s|%s|%s\n' "$f" "$p" "$name"; break
        done
      done
    done
}
