#!/bin/sh
# Make a node as it was when `keep.sh` ran, and empty the disks that are the arguments.

export LC_ALL=C
PATH=/usr/sbin:/usr/bin:/sbin:/bin
iptables -w -F; ip6tables -w -F
systemctl kill -s CONT ssh 2>/dev/null
systemctl kill -s KILL ssh 2>/dev/null
systemctl list-units --all --no-legend --plain 'etcd*' | cut -d' ' -f1 | while read -r unit; do
    systemctl kill -s KILL "$unit" 2>/dev/null; systemctl stop "$unit" 2>/dev/null
done
pkill -KILL -u etcd 2>/dev/null
pkill -KILL -x etcd 2>/dev/null
for disk in "$@"; do find "$disk" -xdev -mindepth 1 -delete; done
find /etc /home /root /usr/local /opt /var/lib /srv /mnt -xdev | sort >/.lab/now.list
comm -13 /.lab/base.list /.lab/now.list | sort -r | tr '\n' '\0' | xargs -0r rm -rf --
tar -C / -xpf /.lab/base.tar 2>/dev/null
find /tmp /var/tmp /run/user -xdev -mindepth 1 -not -path '*/systemd-private-*' -delete 2>/dev/null
find /run -maxdepth 1 -name 'etcd*' -exec rm -rf {} +
rm -f /lab-ballast /var/lab-ballast; rm -rf /var/log/etcd /var/backups/etcd-*
systemctl daemon-reload; systemctl reset-failed
journalctl -q --rotate --vacuum-time=1s >/dev/null 2>&1
systemctl start ssh
! id etcd >/dev/null 2>&1 && ! pgrep -x etcd >/dev/null && systemctl is-active -q ssh
