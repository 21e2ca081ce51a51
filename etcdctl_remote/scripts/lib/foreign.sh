#!/bin/sh
# Functions that print each etcd on the host that is not ours. Need `lib/basics.sh`.
#
# What a process says of itself is data: none of its paths is written to, and its program runs as `nobody`, for
# `--version` only. k3s and rke2 contain an etcd. Our own drills keep their data in `$own`. A
# container with its own network has a port of the host only if something listens there for it.

. lib/version_of.sh

running_others() {
  for process in /proc/[0-9]*; do
    name=
    read -r name 2>/dev/null <"$process/comm"
    case $name in
      etcd* | k3s* | rke2*) ;;
      *) continue ;;
    esac
    db=$(find "$process/fd" -lname '*/member/snap/db*' -printf '%l\n' -quit 2>/dev/null)
    case $db in
      '' | "$own"/*) continue ;;
    esac
    tr '\0' '\n' 2>/dev/null <"$process/environ" | grep -q '^ETCDCTL_REMOTE_DIGEST=' && continue
    print_safe "process=${process#/proc/}"
    print_safe "data=${db%/member/snap/db*}"
    echo "size=$(stat -L -c %s -- "$process/root$db" 2>/dev/null)"
    print_safe "unit=$(sed -n 's/.*[/]\([^/]*[.]\(service\|scope\)\).*/\1/p' "$process/cgroup" | head -n 1)"
    grep -q kubepods "$process/cgroup" && echo pod=yes
    [ "$process/root$db" -ef "$db" ] || echo elsewhere=yes
    if [ "$process/root/" -ef / ]; then
      program=$(readlink "$process/exe")
      print_safe "program=$program"
      version_of "$program"
    else
      echo contained=yes
      sed -n 's/^[ -]*image: .*etcd:v\{0,1\}\([0-9.]*\).*/version=\1/p' /etc/kubernetes/manifests/*.yaml | head -n 1
    fi
    inodes=$(find "$process/fd" -lname 'socket:*' -printf '%l ' 2>/dev/null)
    grep -h ' 0A ' "$process/net/tcp" "$process/net/tcp6" 2>/dev/null | while read -r _ port _ _ _ _ _ _ _ inode _; do
      case $inodes in
        *"[$inode]"*) port=${port##*:} ;;
        *) continue ;;
      esac
      [ "$process/ns/net" -ef /proc/1/ns/net ] || grep -q ":$port 0*:0000 0A " /proc/1/net/tcp /proc/1/net/tcp6 || port=0
      printf 'port=%d\n' "0x$port"
    done | sort -u
  done
}

# $1 the setting that names the data directory: `data-dir` or its variable. The last one counts.
data_dir_in() {
  printf '%s\n' "$1" |
    sed -n 's/.*\(ETCD_DATA_DIR=\|--data-dir[= ]\|^ *data-dir: *\)["'\'']\{0,1\}\([^"'\'' ]*\).*/\2/p' | tail -n 1
}

idle() {
  [ -e "$1/member/snap/db" ] || [ -e "$1/member/wal" ] || return
  print_safe "idle=$1"
  print_safe "unit=$2"
  echo "size=$(stat -c %s -- "$1/member/snap/db" 2>/dev/null)"
  version_of "$3"
}

idle_others() {
  for unit in $(cd / && grep -lsE '^[^#]*[/ ]etcd([ :"\\]|$)' etc/systemd/system/*.service run/systemd/system/*.service \
    usr/lib/systemd/system/*.service lib/systemd/system/*.service | sed 's/.*[/]//' | sort -u); do
    settings=$(systemctl show "$unit" -p ExecStart -p Environment -p EnvironmentFiles -p MainPID)
    case $settings in
      *MainPID=0*) ;;
      *) continue ;;
    esac
    start=$(printf '%s\n' "$settings" | sed -n 's/^ExecStart=//p')
    printf '%s\n' "$start" | grep -qE '[/ ]etcd([ :"]|$)' || continue
    settings_files=$(
      printf '%s\n' "$settings" | sed -n 's/^EnvironmentFiles=\([^ ]*\).*/\1/p'
      printf '%s\n' "$start" | sed -n 's/.*--config-file[= ]\([^ ;]*\).*/\1/p'
    )
    for file in $settings_files; do
      settings=$settings$nl$(grep -v '^ *#' -- "$file" 2>/dev/null)
    done
    program=${start#*path=}
    idle "$(data_dir_in "$settings")" "$unit" "${program%% *}"
  done
  for path in /etc/kubernetes/manifests/*.yaml; do
    [ -e "$path" ] && grep -qE '^[ -]*image: .*etcd' "$path" && idle "$(data_dir_in "$(cat -- "$path")")" "$path"
  done
}

others_etcd() {
  running_others
  idle_others
}
