#!/bin/sh
# Functions that print the sources of etcd's command line and environment: as systemd has loaded them, and as they are
# on disk. Part of `observe/host.sh`, whose variables and functions they use.
#
# Each source is a line `KIND=NAME`, and then its lines, each behind a `|`. systemd reads environment files as root, so
# this does too, but only their beginning, and it waits for no pipe.

start_sources() {
  find_value "$manager" Environment=
  printf '%s\n' manager= "|$value"
  set --
  for place in /etc /run /usr/local/lib /usr/lib; do
    set -- "$@" "$place/systemd/system.conf" "$place"/systemd/system.conf.d/*.conf
  done
  each_line "$(grep -ls '^[[:blank:]]*DefaultEnvironment' "$@")" default_environment
  sources=$(unit_sources)
  printf '%s\n' "$sources"
  each_line "$sources" environment_files
}

# $1 a kind, $2 a file
print_source() {
  case $2 in
    *"$nl"*) return ;;
  esac
  printf '%s\n' "$1=$2"
  sed '/^[[:blank:]]*[#;]/d; s/^/|/' -- "$2"
  echo
}

default_environment() {
  print_source defaults "$1"
}

loaded_setting() {
  case $1 in
    ExecStart=* | Environment* | UnsetEnvironment=* | DropInPaths=*) printf '|%s\n' "$1" ;;
  esac
}

# Of two drop-ins with one name, the one that is printed first counts.
unit_sources() {
  find_value "$manager" UnitPath=
  search=${value:-${unit_file%/*}}
  [ -z "$installed" ] || print_source unit "$unit_file"
  if [ -n "$installed" ] && [ -z "$service" ]; then
    echo loaded=
    each_line "$unit" loaded_setting
    for place in $search; do
      [ "$place" != "${unit_file%/*}" ] || break
      [ ! -f "$place/etcd.service" ] || print_source other-unit "$place/etcd.service"
    done
  fi
  aliases=
  for place in $search; do
    for folder in "$place"/*.service.d; do
      folder=${folder##*/}
      if [ "$folder" != etcd.service.d ] && [ "${unit_file%/*}/${folder%.d}" -ef "$unit_file" ]; then
        aliases="$aliases $folder"
      fi
    done
  done
  for folder in etcd.service.d $aliases service.d; do
    for place in $search; do
      for path in "$place/$folder"/*.conf; do
        [ ! -e "$path" ] || print_source drop-in "$path"
      done
    done
  done
  each_line "$dropins" drop_in_of_alias
}

drop_in_of_alias() {
  case $1 in
    */etcd.service.d/* | */service.d/*) ;;
    *) print_source drop-in "$1" ;;
  esac
}

# $1 a line of a source. Prints the files that it names. They may hold secrets of other programs, so only etcd's
# variables are sent, unless a command line may use others.
environment_files() {
  case $1 in
    *etcdctl-remote.first-start*) return ;;
    \|*EnvironmentFile*=*) ;;
    *) return ;;
  esac
  named=$(printf '%s\n' "${1#*=}" | sed 's/^[[:blank:]]*-\?//; s/ (ignore_errors=.*//; s/[[:space:]]*$//')
  pattern=$(printf '%s\n' "$named" | sed "s/%n/etcd.service/g; s/%[NpPjJ]/etcd/g; s|%E|/etc|g; s|%t|/run|g; s/%H/$(uname -n)/g")
  wanted='^[[:blank:]]*ETCD\(CTL_REMOTE\)\?_'
  if printf '%s\n' "$sources" | sed 's/[$]ETCDCTL_REMOTE_//g' | grep -q '[$]'; then
    wanted=^
  fi
  IFS=$nl
  for path in $pattern; do
    case $path in
      *"$nl"*) continue ;;
    esac
    [ -f "$path" ] || continue
    printf '%s\n' "variables=$named|$path"
    dd if="$path" bs=1M count=1 iflag=fullblock,nonblock status=none | grep -a "$wanted" | sed 's/^/|/'
  done
  unset IFS
}
