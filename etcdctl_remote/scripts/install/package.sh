#!/bin/sh
# Have apt download and verify the distribution's etcd, and take only the programs from its packages.
# Arguments: $1 the release's directory, $2 the packages' version.
# Writes: that directory. Nothing is installed, so no script of the packages runs.

. lib/release.sh

set -eu
begin_release "$1"
mkdir "$new/packages"
cd "$new/packages"
apt-get download -qq -o APT::Sandbox::User=root -o APT::Get::AllowUnauthenticated=false "etcd-server=$2" "etcd-client=$2"
for package in ./*.deb; do
  dpkg-deb -x "$package" root
done
for program in etcd etcdctl etcdutl; do
  if [ -f "root/usr/bin/$program" ] && [ ! -L "root/usr/bin/$program" ]; then
    mv "root/usr/bin/$program" "$new/"
  fi
done
{ [ -f "$new/etcd" ] && [ -f "$new/etcdctl" ]; } || {
  echo "the packages have no etcd and etcdctl in /usr/bin" >&2
  exit 65
}
cd /
finish_release "$2"
