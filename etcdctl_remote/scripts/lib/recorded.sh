#!/bin/sh
# A function that prints what sudo records, for a command with `detects_log`. `ssh/boot.sh` sets its variables.

# shellcheck disable=SC2154
recorded() {
  [ -n "$stdin" ] || return 0
  [ "$stdin" = "$(readlink /proc/$$/fd/0)" ] || echo "input $asks $login"
  [ "$stdout" = "$(readlink /proc/$$/fd/1)" ] || echo "output $asks $login"
}
