#!/bin/sh
# Copy the etcd that runs, and its tools, into a release's directory.
# Arguments: $1 that directory, $2 the version of the package that they come from, or nothing, $3 etcd's process id, $4
# etcdctl, $5 etcdutl, or nothing.
# Writes: that directory.
#
# etcd is read through its process: an update may have replaced its file since it started.

. lib/as_process.sh
. lib/release.sh

set -eu
begin_release "$1"
cat "/proc/$3/exe" >"$new/etcd"
as_process "$3" cat -- "$4" >"$new/etcdctl"
[ -z "$5" ] || as_process "$3" cat -- "$5" >"$new/etcdutl"
finish_release "$2"
