#!/bin/sh
# A function for scripts that choose etcdctl's endpoint themselves. All others get `Layout.argv`.

client_files=etcdctl

# $1 a directory of certificates; then a command that runs etcdctl
as_client() {
  certificates=$1
  shift
  "$@" --cacert="$certificates/ca.crt" --cert="$certificates/$client_files.crt" --key="$certificates/$client_files.key"
}
