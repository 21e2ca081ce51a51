#!/bin/sh
# Test-restore the snapshot on standard input (plain or gzip) in a temporary directory of a node: see `lib/drill.sh`.
# Arguments: $1 the folder of the programs, $2 what `lib/temporary_root.sh` takes, $3 bytes that have to be free, $4 the
# revision to compact to first, or 0, $5 where to work.
# Writes: a directory in $5, removed at the end; removes those that killed runs left.
#
# A run locks `held` in its directory as long as its shell lives, and the file gets that name only once it is locked.
# Process ids would not do: another container may share the place.

. lib/drill.sh

sweep() {
  for left in drill.*; do
    [ -d "$left" ] || continue
    if [ -e "$left/held" ]; then
      flock -n "$left/held" true
    else
      [ -n "$(find "$left" -prune -mmin +1440)" ]
    fi || continue
    { read -r old <"$left/pid"; } 2>/dev/null && [ "/proc/$old/cwd" -ef "$left" ] && kill -9 "$old"
    rm -rf -- "$left"
  done
}

# Creates `$own`, which is locked while this runs, and removed at the end.
enter_own_directory() {
  mkdir -p -- "$place" && cd -- "$place" || exit 1
  sweep
  require_free "$place" "$need"
  own=$(mktemp -d "$place/drill.XXXXXX") && cd -- "$own" || exit 1
  trap remove_own_directory EXIT
  trap 'trap "" HUP INT TERM PIPE; exit 143' HUP INT TERM PIPE
  exec 4>begun && flock 4 && echo $$ >&4 && mv begun held || exit 1
}

remove_own_directory() {
  if [ "/proc/$!/cwd" -ef . ]; then
    kill -9 $!
    wait $! # after a bare `wait`, bash may report the kill later
  fi 2>/dev/null
  cd / && rm -rf -- "$own"
}

programs=$1
need=$3
place=$5
umask 077
# If memory runs out, as for damaged pages, the kernel ends the test and not the host's member.
{ echo 1000 >/proc/self/oom_score_adj; } 2>/dev/null
enter_own_directory
gzip -cdf | cat >snapshot || exit 28
restore_snapshot snapshot false
rm -f snapshot
test_restored_data "$2" "$4"
exit 0
