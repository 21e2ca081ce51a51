#!/bin/sh
# Functions that read our installed unit and its drop-ins. Part of `observe/host.sh`, whose variables they correct.

# Sets `unit_file`, and `service` to the name of the old unit. During an adoption our unit waits in `$own/adoption`, and
# the member runs from the old one.
choose_unit() {
  service=
  if [ -f "$own/adoption/staged.service" ]; then
    unit_file=$own/adoption/staged.service
    read -r service <"$own/adoption/unit"
  fi
}

# Sets `installed` to the text of the unit if it is ours, and the paths, `endpoint`, `token` and `members` from it.
read_unit() {
  installed=$(cat -- "$unit_file" 2>/dev/null)
  case $installed in
    *ETCDCTL_REMOTE_DIGEST=*--data-dir=*) wal= ;;
    *) installed= ;;
  esac
  token=''
  members=''
  inventory_data=$data
  inventory_wal=$wal
  asserted_log=''
  marker_directory=''
  flag_names=''
  each_line "$installed" read_setting
  config=${marker_directory:-$config}
}

# $1 a line of the unit
read_setting() {
  line=${1#"${1%%[! ]*}"}
  line=${line% \\}
  case $line in
    --*' --'*) # an edit has added a flag to this line
      set -- "${line%% --*}" "--${line#* --}"
      read_setting "$1"
      read_setting "$2"
      return
      ;;
    --*) flag_names="$flag_names ${line%%=*}" ;;
  esac
  case $line in
    --data-dir=*)
      data=${line#*=}
      data=${data%/}
      ;;
    --wal-dir=*)
      wal=${line#*=}
      wal=${wal%/wal}
      ;;
    --cert-file=*/"$pki"/*)
      config=${line#*=}
      config=${config%/"$pki"/*}
      ;;
    --listen-client-urls=*) first_url "${line#*=}" "$endpoint" ;;
    --initial-cluster-token=*) token=${line#*=} ;;
    --initial-cluster=* | \"--initial-cluster=*) members=${line#*=} ;;
    ExecStart=/*/etcd) etcdctl=${line#ExecStart=}ctl ;;
    AssertPathIsSymbolicLink=\|!/*/"$marker")
      marker_directory=${line#*!}
      marker_directory=${marker_directory%/*}
      ;;
    AssertPathExistsGlob=\|/*/wal/\*.wal)
      asserted_log=${line#*|}
      asserted_log=${asserted_log%/wal/*}
      ;;
  esac
}

# Sets `dropins`, one a line. They are looked for on disk too: systemd does not see a new directory until it reloads.
find_dropins() {
  find_value "$unit" DropInPaths=
  dropins=
  for path in $value "$unit_file".d/*.conf /run/systemd/system/etcd.service.d/*.conf; do
    [ -z "$service" ] || case $path in
      */service.d/*) ;;
      *) continue ;;
    esac
    [ -e "$path" ] || continue
    case $nl$dropins in
      *"$nl$path$nl"*) ;;
      *) dropins=$dropins$path$nl ;;
    esac
  done
}

# Sets `places` to all data directories that drop-ins, unit and inventory name; empty if they agree.
find_places() {
  places=''
  overriding_dropin=''
  if [ -n "$installed" ]; then
    unit_data=$data
    unit_wal=$wal
    each_line "$dropins" dropin_dirs
    place "$data" "$wal"
    place "$unit_data" "$unit_wal"
    place "$inventory_data" "$inventory_wal"
    case $asserted_log in
      */member) place "${asserted_log%/member}" '' ;;
      /*)
        place "$unit_data" "$asserted_log"
        place "$inventory_data" "$asserted_log"
        ;;
    esac
  fi
  case $places in
    *"$nl"*) ;;
    *) places= ;;
  esac
}

describe_dropins() {
  section dropins
  each_line "$dropins" print_sum
  section emptied
  each_line "$dropins" cleared_keys
  section commanded
  each_line "$dropins" print_if_commands
}

joined_lines() {
  sed -e ':a' -e '/\\$/{N;s/\\\n/ /;ba' -e '}' -- "$1"
}

print_sum() {
  sha256sum -- "$1"
}

cleared_keys() {
  joined_lines "$1" | grep -oE '^[[:space:]]*(ExecStartPre|ExecStartPost|EnvironmentFile|Assert[A-Za-z]*)[[:space:]]*=[[:space:]]*$' |
    while IFS= read -r line; do
      printf '%s:%s\n' "$1" "$line"
    done
}

print_if_commands() {
  joined_lines "$1" | grep -qE '^[[:space:]]*ExecStart[[:space:]]*=' && printf '%s\n' "$1"
}
