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

place=$1 unit=$2
tear_down() { systemctl stop "$unit" 2>/dev/null; umount -- "$place/work" 2>/dev/null; take_away "$place/work"; }
clean() { tear_down; rm -rf -- "/run/systemd/system/$unit" "$place"; }
trap clean EXIT
trap 'trap "" HUP INT TERM PIPE; exit 143' HUP INT TERM PIPE
umask 077
service() {
  section=
  while read -r line || [ -n "$line" ]; do
    case $line in "["*"]") section=$line ;; *) [ "$section" != "[Service]" ] || printf '%s\n' "$line" ;; esac
  done
  echo
}
seen=
{
  service <"$place/unit"
  for f in $(systemctl show -p DropInPaths --value etcd.service) "$3".d/*.conf /run/systemd/system/etcd.service.d/*.conf; do
    case " $seen " in *" $f "*) continue ;; esac
    [ -n "$3" ] || case $f in */service.d/*) ;; *) continue ;; esac
    seen="$seen $f"
    [ ! -f "$f" ] || service <"$f"
  done
} | sed 's/%%/%_/g; s/%n/etcd.service/g; s/%[Np]/etcd/g; s/%_/%%/g' >"$place/service"
{
  printf '[Unit]\nDescription=A trial start of etcd\nCollectMode=inactive-or-failed\n[Service]\n'
  cat "$place/service"
  cat "$place/last"
} >"/run/systemd/system/$unit"
chmod 644 "/run/systemd/system/$unit"
: >"$place/said"
tear_down  # of a trial that was killed
mkdir -- "$place/work" || exit 1
mount -t tmpfs -o size=400m,nosuid,nodev,noexec tmpfs "$place/work" 2>/dev/null
user=$(sed -n 's/^User=//p' "$place/service" | tail -n 1)
chown -- "${user:-root}" "$place/work" && chmod 700 "$place/work" || exit 1
start() { systemctl start "$unit" 2>/dev/null; }
start || [ "$(systemctl show -p LoadState --value "$unit")" != not-found ] || { systemctl daemon-reload; start; }
log_excerpt() { grep -v -e '^@@' -e '"level":"info"' "$place/said" | sed 's/,"stacktrace":"[^"]*"//' | head -n 15; }
end=$(tail -n 1 "$place/said")
case $end in
  @@0) exit 0 ;;
  @@*) log_excerpt >&2; exit "${end#@@}" ;;
esac
log_excerpt >&2
journalctl --sync 2>/dev/null
journalctl -q --no-pager -o cat -u "$unit" -n 20 >&2
exit 1
