#!/bin/sh
# Functions for the facts that both a plan and the checks before a deploy need. Need `lib/layout.sh`.

. lib/holds.sh
. lib/section.sh
. lib/unpacked.sh

nl='
'

# $1 text that another user could forge. It is dropped if it would begin a section.
print_safe() {
  case $nl$1 in
    *"$nl@@"*) ;;
    *) printf '%s\n' "$1" ;;
  esac
}

# $1 lines, $2 what one of them begins with. Sets `value` to the rest of it.
# Cutting a text at a pattern takes quadratic time in a shell, so the lines are split first.
find_value() {
  value=
  value_prefix=$2
  set -f
  IFS=$nl
  for value_line in $1; do
    case $value_line in
      "$value_prefix"*)
        value=${value_line#"$value_prefix"}
        break
        ;;
    esac
  done
  set +f
  unset IFS
}

# $1 lines, $2 a function to call with each. A pipe into `read` would take two processes, and a system call a byte.
each_line() {
  set -f
  IFS=$nl
  # shellcheck disable=SC2086 # one word a line
  set -- "$2" $1
  set +f
  unset IFS
  handle=$1
  shift
  for line; do
    "$handle" "$line"
  done
}

# Sets `unit` to what systemd says of etcd, or of `$service`; `pid` to its process or 0, and `program` and `digest` to that process's.
ask_systemd() {
  unit=$(systemctl show "${service:-etcd.service}" -p ActiveState -p SubState -p MainPID -p UnitFileState \
    -p FragmentPath -p DropInPaths -p NeedDaemonReload -p Result -p Job -p NRestarts -p ExecMainStartTimestampMonotonic \
    -p Id -p Type -p LoadState -p FreezerState -p User -p Group -p SupplementaryGroups -p AmbientCapabilities -p EnvironmentFiles \
    -p ExecStartPre -p ExecStartPost -p ExecStart -p Environment -p UnsetEnvironment)
  find_value "$unit" MainPID=
  pid=${value:-0}
  program=''
  digest=''
  [ "$pid" != 0 ] || return 0
  program=$(readlink "/proc/$pid/exe")
  find_value "$(tr '\0' '\n' <"/proc/$pid/environ")" ETCDCTL_REMOTE_DIGEST=
  digest=$value
}

property() {
  case $1 in
    ExecStart* | Environment=* | UnsetEnvironment=*) ;;
    *) printf '%s\n' "$1" ;;
  esac
}

# The sections that `observed/host/answer.py` reads; after `ask_systemd`.
basics() {
  section host
  uname -m
  date +%s.%N
  section unit
  each_line "$unit" property
  [ "$pid" = 0 ] || {
    section process
    print_safe "$program$nl$digest"
  }
  section releases
  for path in "$releases"/v*/.complete; do
    build=''
    [ ! -s "${path%/*}/.build" ] || read -r build <"${path%/*}/.build"
    unpacked "${path%/*}" && printf '%s\n' "$path${build:+|$build}"
  done
  section data
  data_holds
  [ -e "$config/$marker" ] || [ -L "$config/$marker" ] || return 0
  section marker
  cat "$config/$marker" 2>/dev/null || echo '{}'
}
