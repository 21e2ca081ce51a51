#!/bin/sh
# Print all that a plan needs to know of a host, in sections: unit, process, data, files, and the member's own
# answers.
# Arguments: those of `lib/layout.sh`; $1 `yes` to ask etcd or `no`, followed by `,gzip` to compress the answer if the
# host can; $2 etcd's user, $3 the endpoint, $4 the time for one call of etcdctl; then the paths to describe.
# Writes: nothing.
#
# Our installed unit says where things are; the arguments count only without one. Only the endpoint is taken from
# the process, which may not have been restarted yet. An intruder in etcd could forge what the process says, so
# that never names what root runs or removes, and it goes through `print_safe`.
#
# During an adoption our unit waits in `$own/adoption`, and the member runs from the old unit that is named there.
#
# etcd answers nothing before it is ready, so only a ready one is asked, in parallel with the rest. The first call
# has standard error to itself, and the others wait in a pipe: output written at once would mix. etcd 3.4 lists
# members from memory, so there, and if the version is unknown, `endpoint health` makes a linearizable read too; a
# denial by etcd's auth does not fail it.
#
# Texts are for diffs, so a big file gives none. Drop-ins are looked for on disk too: systemd does not see a new
# directory until it reloads. Every gate runs this, so what the shell can do itself starts no program.

. lib/as_owner.sh
. lib/basics.sh
. lib/client.sh
. lib/disk.sh
. lib/foreign.sh
. lib/host_activity.sh
. lib/listens.sh
. lib/login.sh
. lib/next_start.sh
. lib/places.sh
. lib/start_sources.sh
. lib/layout.sh

trap - HUP INT TERM PIPE
ask=$1 user=$2 endpoint=$3 wait=$4 etcdctl=$bin/etcdctl pki=${current%/*}; shift 4
call() {
  name=$1; shift
  out=$(log_in "--key=$config/$current/etcdctl.key"; as_client "$config/$current" "$etcdctl" --endpoints="$endpoint" --command-timeout="$wait" \
    --dial-timeout="$wait" -w json "$@" 2>&1)
  code=$?
  case $nl$out in *"$nl@@"*) out= ;; esac
  printf '\n@@%s\n%s\n%s\n' "$name" "$code" "$out"
}
service=
[ ! -f "$own/adoption/staged.service" ] || { unit_file=$own/adoption/staged.service; read -r service <"$own/adoption/unit"; }
ask_systemd
installed=$(cat -- "$unit_file" 2>/dev/null)
case $installed in *ETCDCTL_REMOTE_DIGEST=*--data-dir=*) wal= ;; *) installed= ;; esac
token='' members='' put=$data putwal=$wal guard='' marked='' flag_names=''
setting() {
  line=${1#"${1%%[! ]*}"} line=${line% \\}
  case $line in --*) flag_names="$flag_names ${line%%=*}" ;; esac
  case $line in
    --data-dir=*) data=${line#*=} data=${data%/} ;;
    --wal-dir=*) wal=${line#*=} wal=${wal%/wal} ;;
    --cert-file=*/"$pki"/*) config=${line#*=} config=${config%/"$pki"/*} ;;
    --listen-client-urls=*) first_url "${line#*=}" "$endpoint" ;;
    --initial-cluster-token=*) token=${line#*=} ;;
    --initial-cluster=*|\"--initial-cluster=*) members=${line#*=} ;;
    ExecStart=/*/etcd) etcdctl=${line#ExecStart=}ctl ;;
    AssertPathIsSymbolicLink=\|!/*/"$marker") marked=${line#*!} marked=${marked%/*} ;;
    AssertPathExistsGlob=\|/*/wal/\*.wal) guard=${line#*|} guard=${guard%/wal/*} ;;
  esac
}
each_line "$installed" setting
config=${marked:-$config}
after "$unit" DropInPaths=
dropins=
for f in $rest "$unit_file".d/*.conf /run/systemd/system/etcd.service.d/*.conf; do
  [ -z "$service" ] || case $f in */service.d/*) ;; *) continue ;; esac
  [ -e "$f" ] && case $nl$dropins in *"$nl$f$nl"*) ;; *) dropins=$dropins$f$nl ;; esac
done
places='' by=''
if [ -n "$installed" ]; then
  of_unit=$data of_unit_wal=$wal
  each_line "$dropins" dropin_dirs
  place "$data" "$wal"; place "$of_unit" "$of_unit_wal"; place "$put" "$putwal"
  case $guard in
    */member) place "${guard%/member}" '' ;;
    /*) place "$of_unit" "$guard"; place "$put" "$guard" ;;
  esac
fi
case $places in *"$nl"*) ;; *) places= ;; esac
flags=''
[ -n "$service" ] || where_it_listens "$pid" "$endpoint"
asked() {
  case $program in "$releases"/v3.4.*) ;; "$releases"/v*) call members member list; return ;; esac
  call read endpoint health | { call members member list; cat; }
}
looked() {
basics
case $installed in '') section foreign; others_etcd 2>/dev/null ;; *)
  section installed
  printf '%s\n' "data=$data" "wal=$wal" "config=$config" "etcdctl=$etcdctl" "endpoint=$endpoint" \
    "token=$token" "members=$members" "by=$by"
  if { read -r heading <"${unit_file%/*}/etcd-backup.timer"; } 2>/dev/null; then
    case $heading in *etcdctl-remote*) section scheduled ;; esac
  fi
  section missing; for f in "${etcdctl%ctl}" "$etcdctl"; do runs "$f" || printf '%s\n' "$f"; done
  for f in ca.crt peer-ca.crt server.crt server.key peer.crt peer.key etcdctl.crt etcdctl.key; do
    [ -s "$config/$current/$f" ] || printf '%s\n' "$config/$current/$f"
  done
  if [ -n "$service" ]; then section 'old unit'; print_safe "$service"; else section start; next_start 2>/dev/null; fi ;;
esac
section around; host_activity 2>/dev/null
section sources
start_sources 2>/dev/null
[ -z "$places" ] || (number=0; each_line "$places" place_holds)
disks
section unmounted; unmounted
# An empty database already has 16 MiB.
case $unit in *ActiveState=activating*)
  section takes; find "$data/member/snap" -maxdepth 1 -type f \( ! -name db -o -size +17M \) -printf '%s\n' 2>/dev/null ;;
esac
if [ "$pid" != 0 ]; then
  section state; { read -r stat </proc/"$pid"/stat && stat=${stat##*) } && print_safe "${stat%% *}"; } 2>/dev/null
  section flags; print_safe "$flags"
fi
section dropins; each_line "$dropins" sum
section emptied; each_line "$dropins" cleared_keys
section commanded; each_line "$dropins" commands
[ $# = 0 ] || paths "$@"
}
joined_lines() { sed -e ':a' -e '/\\$/{N;s/\\\n/ /;ba' -e '}' -- "$1"; }
sum() { sha256sum -- "$1"; }
cleared_keys() {
  joined_lines "$1" | grep -oE '^[[:space:]]*(ExecStartPre|ExecStartPost|EnvironmentFile|Assert[A-Za-z]*)[[:space:]]*=[[:space:]]*$' |
    while IFS= read -r line; do printf '%s:%s\n' "$1" "$line"; done
}
commands() { joined_lines "$1" | grep -qE '^[[:space:]]*ExecStart[[:space:]]*=' && printf '%s\n' "$1"; }
# $1 a directory. Prints one name in it that none of our tasks or etcd creates; other directories are not searched.
other_entry() {
  case $1 in
    "$releases"|*/"$pki"|*/.) ;;
    "$config") [ -z "$(other_entry "$1/$pki")" ] || { print_safe "$1|$pki"; return; } ;;
    *) return ;;
  esac
  for f in "$1"/* "$1"/.[!.]*; do
    name=${f##*/}
    case $name in
      '*'|'.[!.]*'|pki|current|identity|member|before-restore|etcdctl.env|backup.sh|v[0-9]*|etcd-v[0-9]*) ;;
      lost+found|.etcdctl-remote.*|wal|wal.tmp|.touch|moved-aside.*|restored|restored.new|etcdctl-remote.identity) ;;
      ????????????????) case $name in *[!0-9a-f]*) print_safe "$1|$name"; return ;; esac ;;
      *) print_safe "$1|$name"; return ;;
    esac
  done
}
text() { printf '%s|' "$1"; $pack <"$1" | base64 -w0; echo; }
paths() {
section user; getent group "$user" >/dev/null && id -u "$user" 2>/dev/null
section stat; stat -c '%n|%F|%a|%U|%G' -- "$@" 2>/dev/null
section others; for p do other_entry "$p"; done
section links; find "$@" -maxdepth 0 -type l ! -lname "*$nl@@*" -printf '%p|%l\n' 2>/dev/null
section sums
user_files='' parent=''
for p do
  if [ -f "$p" ] && [ ! -L "$p" ]; then
    [ "${p%/*}" = "$parent" ] || { parent=${p%/*}; others "$parent"; }
    if [ -z "$at" ]; then set -- "$@" "$p"; else user_files=$user_files$p$nl; fi
  fi
  shift
done
[ $# -gt 0 ] && sha256sum -- "$@"
# $1 a shell program. Runs it for each file in another user's directory, as that user.
each_as_owner() {
  [ -z "$user_files" ] || printf %s "$user_files" | while IFS= read -r p; do
    as_owner "${p%/*}" sh -c "[ -r \"\$1\" ] && $1" sh "$p"
  done
}
# shellcheck disable=SC2016 # the inner shell expands it
each_as_owner 'printf "%s  %s\n" "$(head -c 67108864 -- "$1" | sha256sum | head -c 64)" "$1"'
section texts
[ $# = 0 ] || each_line "$(find "$@" -maxdepth 0 -size -65537c ! -name '*.key' ! -name '*.crt' ! -name '*.crl')" text
# shellcheck disable=SC2016 # the inner shell expands it
each_as_owner 'case $1 in *.key|*.crt|*.crl) ;; *)
  [ "$(stat -c %s "$1")" -le 65536 ] && printf "%s|%s\n" "$1" "$(head -c 65536 -- "$1" | base64 -w0)" ;;
esac'
section lists
for p do case $p in */"${current##*/}"/*.crl)
  [ "$(stat -c %s "$p")" -le 1048576 ] && { printf '%s|' "$p"; base64 -w0 "$p"; echo; } ;;
esac; done
}
answer() {
case $ask$unit in
  yes*ActiveState=active*) call status endpoint status >&2 & asked | { looked "$@"; cat; } ;;
  *) looked "$@" ;;
esac
wait
section end
}
pack='cat'
case $ask in *,gzip) command -v gzip >/dev/null && pack=gzip ;; esac
if [ $pack = gzip ]; then answer "$@" | gzip; else answer "$@"; fi
exit 0
