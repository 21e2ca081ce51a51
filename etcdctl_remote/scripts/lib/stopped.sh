#!/bin/sh
# Functions that end a script with 73 while an etcd may use the data.

# Continues only if systemd runs no etcd, and is not about to start one.
require_stopped() {
  active=$(systemctl show -p ActiveState --value etcd.service)
  case $active in
    inactive | failed) ;;
    *)
      echo "systemd reports that etcd.service is ${active:-in an unknown state}" >&2
      exit 73
      ;;
  esac
}

# $1 the data directory. etcd locks its database, however it was started.
require_unlocked() {
  db=$1/member/snap/db
  if [ -f "$db" ]; then
    [ -r "$db" ] || {
      echo "the owner of the data directory cannot read $db: run \`sudo chown -R --reference=$1 $1/member\`" >&2
      exit 1
    }
    flock -n "$db" true || {
      echo "$db is locked: an etcd that systemd did not start has it open" >&2
      exit 73
    }
  fi
}
