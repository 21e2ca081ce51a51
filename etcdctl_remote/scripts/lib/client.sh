#!/bin/sh
# A function for scripts that choose etcdctl's endpoint themselves. All others get `Layout.argv`.

client_files=etcdctl
# $1 a directory of certificates; then a command that runs etcdctl
as_client() { of=$1; shift; "$@" --cacert="$of/ca.crt" --cert="$of/$client_files.crt" --key="$of/$client_files.key"; }
