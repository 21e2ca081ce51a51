"""Verbatim scripts of the first release. What they left on hosts must keep working.

These scripts did everything as root, also in a member's directory.
"""

PREPARE = r"""
user=$1 data=$2 wal=$3 size=$4 margin=$5; shift 5
umask 077
for place in "$data" "$wal"; do
  [ -z "$place" ] || [ -d "$place" ] || install -d -m 700 -o "$user" -g "$user" -- "$place" || exit 1
done
new=$data/restored.new log=${wal:+$wal/restored.new}
rm -rf -- "$data/restored" "$new" ${wal:+"$wal/restored" "$log"}
free=$(df -Pk -- "$data/" | { read -r _; read -r _ _ _ free _; echo "$free"; })
need=$(((size * 2 + margin) / 1024))
[ "$free" -ge "$need" ] || { echo "$data has $free KiB free, $need KiB are needed" >&2; exit 28; }
trap 'rm -rf -- "$new" $log' EXIT
trap 'exit 143' HUP INT TERM PIPE
mkdir -- "$new" ${wal:+"$log"} && cat >"$new/snapshot" || exit 28
bad() {
  code=$?
  [ "$code" -lt 129 ] || { echo "it was killed by signal $((code - 128)): for want of memory?" >&2; exit 1; }
  printf '%s\n' "$said" >&2
  case $said in *"no space left"*) exit 28 ;; *) exit 65 ;; esac
}
tool=$1
for word do
  shift
  case $word in --raise-revision=*)
    above=${word#*:} by=${word#*=} by=${by%:*}
    said=$("$tool" snapshot status "$new/snapshot" -w json 2>&1) || bad
    revision=$(printf '%s\n' "$said" | tr ',{}' '\n' | sed -n 's/^"revision"://p')
    [ "$revision" -ge 0 ] 2>/dev/null || { echo "$tool does not tell the revision of the snapshot: $said" >&2; exit 1; }
    [ $((above - revision)) -le "$by" ] || by=$((above - revision))
    word=--bump-revision=$by ;;
  esac
  set -- "$@" "$word"
done
said=$("$@" "$new/snapshot" --data-dir="$new/data" ${wal:+"--wal-dir=$log/wal"} 2>&1) || bad
rm -f -- "$new/snapshot"
mv -T -- "$new/data/member" "$new/member" && rmdir -- "$new/data" || exit 1
chown -R -- "$user:$user" "$new" ${wal:+"$log"} && sync -f -- "$new" || exit 1
[ -z "$wal" ] || mv -T -- "$log" "$wal/restored" || exit 1
mv -T -- "$new" "$data/restored"
"""

_MOVING = r"""
data=$1 wal=$2 config=$3 kept=$4 made=$5
active=$(systemctl show -p ActiveState --value etcd.service)
case $active in
  inactive | failed) ;;
  *) echo "systemd says that etcd.service is ${active:-in no state}" >&2; exit 73 ;;
esac
db=$data/member/snap/db
[ ! -e "$db" ] || flock -n "$db" true ||
  { echo "$db is locked: an etcd that systemd did not start has it open" >&2; exit 73; }
to_disk() { sync -f -- "$data" ${wal:+"$wal"}; }
clear_to() {
  [ -z "$wal" ] || [ ! -e "$wal/wal" ] || { mkdir -p -- "$wal/$1" && mv -T -- "$wal/wal" "$wal/$1/wal"; } || exit 1
  [ ! -e "$data/member" ] || { mkdir -p -- "$data/$1" && mv -T -- "$data/member" "$data/$1/member"; } || exit 1
  to_disk || exit 1
}
"""

SWAP = (
    _MOVING
    + r"""
log=$data/restored/member; [ -z "$wal" ] || log=$wal/restored
[ -d "$data/restored/member" ] && [ -d "$log/wal" ] ||
  { echo "$data/restored is not there: nothing was prepared" >&2; exit 1; }
if [ -e "$data/$kept/whole" ]; then
  clear_to "$made"
else
  mkdir -p -- "$data/$kept" || exit 1
  [ ! -e "$config/member" ] || cp -- "$config/identity" "$data/$kept/etcdctl-remote.identity" || exit 1
  clear_to "$kept"
  : >"$data/$kept/whole" || exit 1
fi
[ ! -d "$config" ] || { printf %s "$6" >"$config/identity" && ln -sfT identity "$config/member"; } || exit 1
mv -T -- "$data/restored/member" "$data/member" && rmdir -- "$data/restored" || exit 1
[ -z "$wal" ] || { mv -T -- "$wal/restored/wal" "$wal/wal" && rmdir -- "$wal/restored"; } || exit 1
to_disk
"""
)

MOVE_ASIDE = r"""
[ -e "$1" ] || exit 0
[ ! -s "$4" ] || cat -- "$4" >"$1/etcdctl-remote.identity" || exit 1
mountpoint -q -- "$1" || exec mv -T -- "$1" "$2"
mkdir -p -- "$3"
for entry in "$1"/* "$1"/.[!.]*; do
  case $entry in */lost+found | */moved-aside.*) continue ;; esac
  [ ! -e "$entry" ] || mv -- "$entry" "$3/" || exit 1
done
"""
