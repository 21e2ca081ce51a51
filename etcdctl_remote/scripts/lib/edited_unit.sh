#!/bin/sh
# Functions that read another tool's unit as systemd would after a reload. They reload nothing, because that would
# activate settings which nobody has judged.
#
# `$shown` has the unit's Names, FragmentPath, DropInPaths and NeedDaemonReload. `$units` is the directory of the
# operator's units.

# $1 a property
shown_value() {
  printf '%s\n' "$shown" | sed -n "s/^$1=//p"
}

# $1 the unit, $2 its other names. `systemctl cat` would miss a drop-in that systemd has not loaded yet.
list_drop_ins() {
  for unit_directory in "$units" /run/systemd/system /usr/local/lib/systemd/system /usr/lib/systemd/system; do
    for unit_name in "$1" $2 "${1%%@*}@.service" service; do
      for drop_in in "$unit_directory/$unit_name.d"/*.conf; do
        [ ! -e "$drop_in" ] || echo "${drop_in##*/} $drop_in"
      done
    done
  done
}

# $1 the unit. Of two drop-ins with one name, the first one counts.
list_unit_files() {
  if [ -f "$units/$1" ]; then
    echo "$units/$1"
  else
    shown_value FragmentPath
  fi
  {
    list_drop_ins "$1" "$(shown_value Names)"
    for drop_in in $(shown_value DropInPaths); do
      [ ! -e "$drop_in" ] || echo "${drop_in##*/} $drop_in"
    done
  } | LC_ALL=C sort -s -u -k 1,1 | sed 's|^[^ ]* ||'
}

# $1 the unit. systemd does not notice a new directory of drop-ins.
is_edited() {
  case $shown in
    *NeedDaemonReload=yes*) return 0 ;;
  esac
  list_drop_ins "$1" "" | while read -r drop_in_name _; do
    case $shown in
      *"/$drop_in_name"*) ;;
      *) echo new ;;
    esac
  done | grep -q new
}

# $1 the unit
print_unit_files() {
  list_unit_files "$1" | while IFS= read -r unit_file; do
    [ ! -f "$unit_file" ] || cat -- "$unit_file"
    echo
  done
}

# $1 the unit. Gives each setting one line, and replaces the specifiers of the unit's name.
one_setting_a_line() {
  stem=${1%.service}
  prefix=${stem%%@*}
  instance=${stem#"$prefix"}
  sed -E 's/^\s+//; s/\r$//; /^[#;]/d' |
    sed -e ':a' -e '/\\$/{N;s/\\\n/ /;ba' -e '}' |
    sed -E 's/^(\w+)\s*=\s*/\1=/; s/\s+$//' |
    sed "s/%%/%_/g; s/%n/$1/g; s/%N/$stem/g; s/%p/$prefix/g; s/%[iI]/${instance#@}/g; s/%_/%%/g"
}
