#!/bin/sh
# A function that finds packages whose scripts may touch etcd. It reads the package manager's own files.

# $1 the data directory: `MANAGER PACKAGE LINE` for each line of a package's scripts that may be about etcd
packaged() {
  does='(^|[^[:alnum:]_-])(rm|userdel|deluser|systemctl|service|systemd-update-helper|deb-systemd-invoke|invoke-rc[.]d) '
  # shellcheck disable=SC2013 # names of packages have no blanks
  for f in $(grep -lsw etcd /var/lib/dpkg/info/*.postinst /var/lib/dpkg/info/*.prerm /var/lib/dpkg/info/*.postrm); do
    p=${f##*/}; p=${p%.*}
    grep -E "$does" "$f" | grep -v '^ *#' | sed "s/^[[:space:]]*/dpkg $p /"
  done
  command -v rpm >/dev/null || return 0
  for f in /usr/lib/systemd/system/etcd.service /lib/systemd/system/etcd.service "$1"; do
    [ ! -e "$f" ] || rpm -qf --qf '%{NAME}\n' -- "$f" 2>/dev/null | grep -vF ' '
  done | sort -u | while read -r p; do
    rpm -q --scripts -- "$p" | grep -E "$does" | grep -v '^ *#' | sed "s/^[[:space:]]*/rpm $p /"
  done
}
