#!/bin/sh
# Print all that a plan needs to know of a host, in sections: unit, process, data, files, and the member's own
# answers.
# Arguments: $1 `yes` to ask etcd or `no`, followed by `,gzip` to compress the answer if the host can;
# $2 the directory of the configuration, $3 of the data, $4 of the log or
# nothing, $5 etcd's user, $6 etcdctl, $7 the endpoint, $8 the time for one call of etcdctl; then the paths to
# describe.
# Writes: nothing.
#
# Our installed unit says where things are; the arguments count only without one. Only the endpoint is taken from
# the process, which may not have been restarted yet. An intruder in etcd could forge what the process says, so
# that never names what root runs or removes, and it goes through `theirs`, which drops text that would begin a
# section.
#
# etcd answers nothing before it is ready, so only a ready one is asked, in parallel with the rest. The first call
# has standard error to itself, and the others wait in a pipe: output written at once would mix. etcd 3.4 lists
# members from memory, so there, and if the version is unknown, `endpoint health` makes a linearizable read too; a
# denial by etcd's auth does not fail it.
#
# Texts are for diffs, so a big file gives none. Drop-ins are looked for on disk too: systemd does not see a new
# directory until it reloads. Every gate runs this, so what the shell can do itself starts no program.

. lib/as_owner.sh
. lib/disk.sh
. lib/foreign.sh
. lib/holds.sh
. lib/host_activity.sh
. lib/listens.sh
. lib/next_start.sh
. lib/places.sh
. lib/section.sh
. lib/unpacked.sh

trap - HUP INT TERM PIPE
ask=$1 config=$2 data=$3 wal=$4 user=$5 etcdctl=$6 endpoint=$7 wait=$8; shift 8
theirs() { case $nl$1 in *"$nl@@"*) ;; *) printf '%s\n' "$1" ;; esac; }
# a small file's text, if it can be read
text() { while IFS= read -r line || [ -n "$line" ]; do printf '%s\n' "$line"; done 2>/dev/null <"$1"; }
call() {
  name=$1; shift
  out=$("$etcdctl" --endpoints="$endpoint" --cacert="$config/pki/current/ca.crt" \
    --cert="$config/pki/current/etcdctl.crt" --key="$config/pki/current/etcdctl.key" \
    --command-timeout="$wait" --dial-timeout="$wait" -w json "$@" 2>&1)
  code=$?
  case $nl$out in *"$nl@@"*) out= ;; esac
  printf '\n@@%s\n%s\n%s\n' "$name" "$code" "$out"
}
# $1 lines, $2 what one of them begins with: the rest of it
after() {
  rest=
  case $nl$1 in *"$nl$2"*) rest=$nl$1 rest=${rest#*"$nl$2"} rest=${rest%%"$nl"*} ;; esac
}
unit=$(systemctl show etcd.service -p ActiveState -p SubState -p MainPID -p UnitFileState \
  -p FragmentPath -p DropInPaths -p NeedDaemonReload -p Result -p Job -p NRestarts -p ExecMainStartTimestampMonotonic \
  -p LoadState -p FreezerState -p User -p Group -p SupplementaryGroups -p AmbientCapabilities -p EnvironmentFiles \
  -p ExecStartPre -p ExecStartPost)
after "$unit" MainPID=; pid=${rest:-0}
told=$(text /etc/systemd/system/etcd.service)
case $told in *ETCDCTL_REMOTE_DIGEST=*--data-dir=*) wal= ;; *) told= ;; esac
token='' members='' put=$data putwal=$wal guard='' marked='' flag_names=''
while IFS= read -r line; do
  line=${line#"${line%%[! ]*}"} line=${line% \\}
  case $line in --*) flag_names="$flag_names ${line%%=*}" ;; esac
  case $line in
    --data-dir=*) data=${line#*=} data=${data%/} ;;
    --wal-dir=*) wal=${line#*=} wal=${wal%/wal} ;;
    --cert-file=*/pki/*) config=${line#*=} config=${config%/pki/*} ;;
    --listen-client-urls=*) endpoint=${line#*=} endpoint=${endpoint%%,*} ;;
    --initial-cluster-token=*) token=${line#*=} ;;
    --initial-cluster=*|\"--initial-cluster=*) members=${line#*=} ;;
    ExecStart=/*/etcd) etcdctl=${line#ExecStart=}ctl ;;
    AssertPathIsSymbolicLink=\|!/*/member) marked=${line#*!} marked=${marked%/member} ;;
    AssertPathExistsGlob=\|/*/wal/\*.wal) guard=${line#*|} guard=${guard%/wal/*} ;;
  esac
done <<EOF
$told
EOF
config=${marked:-$config}
after "$unit" DropInPaths=
dropins=
for f in $rest /etc/systemd/system/etcd.service.d/*.conf /run/systemd/system/etcd.service.d/*.conf; do
  [ -e "$f" ] && case $nl$dropins in *"$nl$f$nl"*) ;; *) dropins=$dropins$f$nl ;; esac
done
each() { [ -z "$dropins" ] || printf '%s' "$dropins" | while IFS= read -r f; do "$@"; done; }
places='' by=''
if [ -n "$told" ]; then
  of_unit=$data of_unit_wal=$wal
  [ -z "$dropins" ] || while IFS= read -r f; do sends "$f"; done <<EOF
${dropins%"$nl"}
EOF
  place "$data" "$wal"; place "$of_unit" "$of_unit_wal"; place "$put" "$putwal"
  case $guard in
    */member) place "${guard%/member}" '' ;;
    /*) place "$of_unit" "$guard"; place "$put" "$guard" ;;
  esac
fi
case $places in *"$nl"*) ;; *) places= ;; esac
program=''
[ "$pid" = 0 ] || program=$(readlink "/proc/$pid/exe")
where_it_listens "$pid" "$endpoint"
asked() {
  case $program in /opt/etcd/v3.4.*) ;; /opt/etcd/v*) call members member list; return ;; esac
  call read endpoint health | { call members member list; cat; }
}
looked() {
section unit; printf '%s\n' "$unit" | while IFS= read -r line; do
  case $line in ExecStart*) ;; *) printf '%s\n' "$line" ;; esac
done
case $told in '') section foreign; others_etcd 2>/dev/null ;; *)
  section told; printf '%s\n' "data=$data" "wal=$wal" "config=$config" "etcdctl=$etcdctl" "endpoint=$endpoint" \
    "token=$token" "members=$members" "by=$by"
  section missing; for f in "${etcdctl%ctl}" "$etcdctl"; do runs "$f" || printf '%s\n' "$f"; done
  for f in ca.crt peer-ca.crt server.crt server.key peer.crt peer.key etcdctl.crt etcdctl.key; do
    [ -s "$config/pki/current/$f" ] || printf '%s\n' "$config/pki/current/$f"
  done
  section start; next_start 2>/dev/null ;;
esac
section host; uname -m; date +%s.%N
section around; around 2>/dev/null
section releases; for f in /opt/etcd/v*/.complete; do unpacked "${f%/.complete}" && echo "$f"; done
section data; data_holds
[ -z "$places" ] || places_hold
section disk; disks -k
section inodes; disks -i
section unmounted; unmounted
case $unit in *ActiveState=activating*) section takes; stat -c %s -- "$data"/member/snap/* 2>/dev/null ;; esac
if [ "$pid" != 0 ]; then
  after "$(tr '\0' '\n' <"/proc/$pid/environ")" ETCDCTL_REMOTE_DIGEST=
  section process; theirs "$program$nl$rest"
  section state; { read -r stat </proc/"$pid"/stat && stat=${stat##*) } && theirs "${stat%% *}"; } 2>/dev/null
  section flags; theirs "$flags"
fi
section marker
if [ -e "$config/member" ] || [ -L "$config/member" ]; then cat "$config/member" 2>/dev/null || echo '{}'; fi
whole() { sed -e ':a' -e '/\\$/{N;s/\\\n/ /;ba' -e '}' -- "$f"; }
sum() { sha256sum -- "$f"; }
empties() {
  whole | grep -oE '^[[:space:]]*(ExecStartPre|ExecStartPost|EnvironmentFile|Assert[A-Za-z]*)[[:space:]]*=[[:space:]]*$' |
    while IFS= read -r line; do printf '%s:%s\n' "$f" "$line"; done
}
commands() { whole | grep -qE '^[[:space:]]*ExecStart[[:space:]]*=' && printf '%s\n' "$f"; }
section dropins; each sum
section emptied; each empties
section commanded; each commands
[ $# = 0 ] || paths "$@"
}
# $1 a directory. Prints one name in it that none of our tasks or etcd creates; other directories are not searched.
crowded() {
  case $1 in
    /opt/etcd|*/pki|*/.) ;;
    "$config") [ -z "$(crowded "$1/pki")" ] || { theirs "$1|pki"; return; } ;;
    *) return ;;
  esac
  for f in "$1"/* "$1"/.[!.]*; do
    name=${f##*/}
    case $name in
      '*'|'.[!.]*'|pki|current|identity|member|before-restore|etcdctl.env|backup.sh|v[0-9]*|etcd-v[0-9]*) ;;
      lost+found|.etcdctl-remote.*|wal|wal.tmp|.touch|moved-aside.*|restored|restored.new|etcdctl-remote.identity) ;;
      ????????????????) case $name in *[!0-9a-f]*) theirs "$1|$name"; return ;; esac ;;
      *) theirs "$1|$name"; return ;;
    esac
  done
}
paths() {
section user; getent group "$user" >/dev/null && id -u "$user" 2>/dev/null
section stat; stat -c '%n|%F|%a|%U|%G' -- "$@" 2>/dev/null
section others; for p do crowded "$p"; done
section links; for p do [ -L "$p" ] && theirs "$p|$(readlink "$p")"; done
section sums
his=
for p do
  if [ -f "$p" ] && [ ! -L "$p" ]; then
    others "${p%/*}"
    if [ -z "$at" ]; then set -- "$@" "$p"; else his=$his$p$nl; fi
  fi
  shift
done
[ $# -gt 0 ] && sha256sum -- "$@"
# $1 a shell program. Runs it for each file in another user's directory, as that user.
his() {
  [ -z "$his" ] || printf %s "$his" | while IFS= read -r p; do
    as_owner "${p%/*}" sh -c "[ -r \"\$1\" ] && $1" sh "$p"
  done
}
# shellcheck disable=SC2016 # the inner shell expands it
his 'printf "%s  %s\n" "$(head -c 67108864 -- "$1" | sha256sum | head -c 64)" "$1"'
section texts
for p do case $p in *.key|*.crt|*.crl) ;; *)
  [ "$(stat -c %s "$p")" -le 65536 ] && { printf '%s|' "$p"; $pack <"$p" | base64 -w0; echo; } ;;
esac; done
# shellcheck disable=SC2016 # the inner shell expands it
his 'case $1 in *.key|*.crt|*.crl) ;; *)
  [ "$(stat -c %s "$1")" -le 65536 ] && printf "%s|%s\n" "$1" "$(head -c 65536 -- "$1" | base64 -w0)" ;;
esac'
section lists
for p do case $p in */current/*.crl)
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
