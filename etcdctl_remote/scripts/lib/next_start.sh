#!/bin/sh
# Functions that print what the next start of the installed etcd would find: its user, files, limits and version.
# Part of `observe/host.sh`, whose variables and functions they use.

. lib/version_of.sh

next_start() {
  find_value "$unit" User=
  account=$value
  find_value "$unit" Group=
  account_group=${value:-$account}
  find_value "$unit" SupplementaryGroups=
  printf '%s\n' "user=$account" "group=$account_group" "more-groups=$value" "flags=$flag_names"
  denied || accounts
  for path in "$data" $wal; do
    [ ! -d "$path" ] || [ -w "$path" ] || findmnt -n -O ro -o TARGET -T "$path" | sed 's/^/read-only=/'
  done
  path=$unit_file
  each_line "$installed" limit
  for path in $dropins; do
    each_line "$(cat -- "$path")" limit
  done
  each_line "$unit" needed
  [ ! -s "$data/member/snap/db" ] || meta_at 0 || meta_at 4096 || meta_at 16384 || meta_at 65536 || echo database=damaged
  print_if_database_deleted "$pid"
  # A link into our releases may have been switched by an upgrade, which has the restart in its plan.
  for path in "$releases"/v*/etcd; do
    [ ! "${etcdctl%ctl}" -ef "$path" ] || return 0
  done
  print_if_program_replaced "$pid" "${etcdctl%ctl}"
}

accounts() {
  absent=
  getent passwd "$account" >/dev/null || absent=user
  getent group "$account_group" >/dev/null || absent="$absent group"
  [ -z "$absent" ] || {
    printf '%s\n' "absent=$absent"
    stat -L -c 'owner=%u %g %U %G' -- "$data"
  }
}

limit() {
  line=${1#"${1%%[![:blank:]]*}"}
  case $line in
    Memory* | LimitNOFILE* | LimitNPROC* | TasksMax*) printf '%s\n' "limit=$path|${line%"${line##*[![:blank:]]}"}" ;;
  esac
  case $line in
    MemoryMax* | MemoryLimit* | LimitNPROC* | TasksMax*) stat -L -c 'changed=%n|%Z' -- "$path" ;;
  esac
}

# The first path that etcd's user may not use. Fails if root cannot become that user, or if the unit grants more groups
# or capabilities.
denied() {
  case $nl$unit in
    *"$nl"SupplementaryGroups=[!"$nl"]* | *"$nl"AmbientCapabilities=[!"$nl"]*) return 1 ;;
  esac
  {
    read -r binary
    read -r keys
    read -r top
    read -r logs
  } <<EOF
$(readlink -m -- "${etcdctl%ctl}" "$config/$current" "$data" "${wal:-$data/member}")
EOF
  path=$(setpriv --reuid="$account" --regid="$account_group" --init-groups -- sh -c "$(cat observe/denied.owner.sh)" sh \
    "$binary" "$keys" "$top" "$logs" 9>&-) || return
  case $path/ in
    / | *"$nl"*) ;;
    "$top"/* | "$logs"/*) printf '%s\n' "denied-data=$path" ;;
    *) printf '%s\n' "denied=$path" ;;
  esac
}

# $1 a line of `systemctl show`: the file or program that it requires, if that is absent, and which drop-in says so
needed() {
  case $1 in
    EnvironmentFiles=/*' (ignore_errors=no)')
      path=${1#*=}
      path=${path% (*}
      ;;
    ExecStartP*'={ path=/'*' ; ignore_errors=no ; '*)
      path=${1#*path=}
      path=${path%% ; *}
      ;;
    *) return ;;
  esac
  case $path in
    *[*?]* | /run/*) return ;;
  esac
  # shellcheck disable=SC2086 # one path a line
  [ -e "$path" ] || printf '%s\n' "needs=$path|$(grep -lF -- "$path" /dev/null $dropins | tail -n 1)"
}

# $1 an offset in the database: whether one of its two meta pages begins there, in either byte order, or that
# cannot be read
meta_at() {
  magic=$(read_bytes "$data/member/snap/db" $(($1 + 16)) 4) || return 0
  [ "$magic" = "$(printf '\355\332\014\355')" ] || [ "$magic" = "$(printf '\355\014\332\355')" ]
}
