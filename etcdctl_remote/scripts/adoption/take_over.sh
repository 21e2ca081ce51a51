#!/bin/sh
# Replace the old unit by ours, and restart the member without waiting. Safe to repeat from any point.
# Arguments: $1 the record, $2 the path of our unit.
# Writes: our unit; moves the old unit file and the drop-ins into the record; masks an old unit of another name.
#
# A unit of the same name is restarted, not stopped: that would also stop the units that require it, for good. A lost
# connection does not end this half-way.

. lib/adoption.sh

set -eu
trap '' HUP INT TERM PIPE
record=$1
ours=$2
read -r old <"$record/unit"
theirs=${ours%/*}/$old
if [ -e "$record/staged.service" ]; then
  if [ "$old" != etcd.service ] && [ "$(readlink -- "$theirs")" != /dev/null ]; then
    keep "$record/units" "$theirs"
    systemctl disable --quiet --now -- "$old"
    ln -sfT /dev/null "$theirs"
  fi
  set -- "$ours.d" "${ours%/*}.control/etcd.service.d" /run/systemd/system/etcd.service.d \
    /usr/lib/systemd/system/etcd.service.d
  is_ours "$ours" || keep "$record/units" "$ours"
  keep "$record/units" "$@"
  install -m 644 -- "$record/staged.service" "$ours.etcdctl-remote"
  mv -fT -- "$ours.etcdctl-remote" "$ours"
  rm -rf -- "$@"
  sync -f -- "$ours"
  mv -T -- "$record/staged.service" "$record/adopted.service"
fi
systemctl enable --quiet --no-reload etcd.service
# The reload comes last: after an `enable`, the systemd of Debian 13 reports every unit as changed.
systemctl daemon-reload
systemctl restart --no-block etcd.service
