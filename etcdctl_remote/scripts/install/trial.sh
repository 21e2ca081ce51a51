#!/bin/sh
# Start a temporary unit with the [Service] section of etcd's unit and of its drop-ins. It runs
# `install/trial_etcd.sh`.
# Arguments: $1 the trial's directory, $2 its unit, $3 the file of etcd's unit; nothing if the unit there is
# another installation's, whose drop-ins will not apply.
# Writes: that unit, and a tmpfs in the directory; all is removed at the end.
#
# Other sections of a drop-in could stop or start units, so they are left out. Specifiers of the unit's name are
# replaced by etcd's. etcd takes 160 MB for its log, which /run may not have.

. lib/take_away.sh

tear_down() {
  systemctl stop "$unit" 2>/dev/null
  umount -- "$place/work" 2>/dev/null
  take_away "$place/work"
}

clean() {
  tear_down
  rm -rf -- "/run/systemd/system/$unit" "$place"
}

service() {
  section=
  while read -r line || [ -n "$line" ]; do
    case $line in
      "["*"]") section=$line ;;
      *) [ "$section" != "[Service]" ] || printf '%s\n' "$line" ;;
    esac
  done
  echo
}

# $1 the file of etcd's unit, or nothing
write_unit() {
  seen=
  {
    service <"$place/unit"
    for file in $(systemctl show -p DropInPaths --value etcd.service) "$1".d/*.conf /run/systemd/system/etcd.service.d/*.conf; do
      case " $seen " in
        *" $file "*) continue ;;
      esac
      [ -n "$1" ] || case $file in
        */service.d/*) ;;
        *) continue ;;
      esac
      seen="$seen $file"
      [ ! -f "$file" ] || service <"$file"
    done
  } | sed 's/%%/%_/g; s/%n/etcd.service/g; s/%[Np]/etcd/g; s/%_/%%/g' >"$place/service"
  {
    printf '[Unit]\nDescription=A trial start of etcd\nCollectMode=inactive-or-failed\n[Service]\n'
    cat "$place/service"
    cat "$place/last"
  } >"/run/systemd/system/$unit"
  chmod 644 "/run/systemd/system/$unit"
}

make_work_directory() {
  mkdir -- "$place/work" || exit 1
  mount -t tmpfs -o size=400m,nosuid,nodev,noexec tmpfs "$place/work" 2>/dev/null
  user=$(sed -n 's/^User=//p' "$place/service" | tail -n 1)
  chown -- "${user:-root}" "$place/work" && chmod 700 "$place/work" || exit 1
}

start() {
  systemctl start "$unit" 2>/dev/null
}

log_excerpt() {
  grep -v -e '^@@' -e '"level":"info"' "$place/said" | sed 's/,"stacktrace":"[^"]*"//' | head -n 15
}

place=$1
unit=$2
trap clean EXIT
trap 'trap "" HUP INT TERM PIPE; exit 143' HUP INT TERM PIPE
umask 077
write_unit "$3"
: >"$place/said"
tear_down # of a trial that was killed
make_work_directory
start || [ "$(systemctl show -p LoadState --value "$unit")" != not-found ] || {
  systemctl daemon-reload
  start
}
end=$(tail -n 1 "$place/said")
case $end in
  @@0) exit 0 ;;
  @@*)
    log_excerpt >&2
    exit "${end#@@}"
    ;;
esac
log_excerpt >&2
journalctl --sync 2>/dev/null
journalctl -q --no-pager -o cat -u "$unit" -n 20 >&2
exit 1
