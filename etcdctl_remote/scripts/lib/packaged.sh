#!/bin/sh
# A function that finds packages whose scripts may touch etcd. It reads the package manager's own files.

# $1 the data directory: `MANAGER PACKAGE LINE` for each line of a package's scripts that may be about etcd
packaged() {
  commands='(^|[^[:alnum:]_-])(rm|userdel|deluser|systemctl|service|systemd-update-helper|deb-systemd-invoke|invoke-rc[.]d) '
  # shellcheck disable=SC2013 # names of packages have no blanks
  for path in $(grep -lsw etcd /var/lib/dpkg/info/*.postinst /var/lib/dpkg/info/*.prerm /var/lib/dpkg/info/*.postrm); do
    package=${path##*/}
    package=${package%.*}
    grep -E "$commands" "$path" | grep -v '^ *#' | sed "s/^[[:space:]]*/dpkg $package /"
  done
  command -v rpm >/dev/null || return 0
  for path in /usr/lib/systemd/system/etcd.service /lib/systemd/system/etcd.service "$1"; do
    [ ! -e "$path" ] || rpm -qf --qf '%{NAME}\n' -- "$path" 2>/dev/null | grep -vF ' '
  done | sort -u | while read -r package; do
    rpm -q --scripts -- "$package" | grep -E "$commands" | grep -v '^ *#' | sed "s/^[[:space:]]*/rpm $package /"
  done
}
