#!/bin/sh
# Have kubelet stop a static pod, by moving its manifest away. kubelet then deletes the pod's log, so that is copied first.
# Arguments: $1 the manifest, $2 where it goes, $3 the directory for the copy.
# Writes: the copy; renames the manifest.

. lib/durable.sh

manifest=$1
stopped=$2
file=${manifest##*/}
copy=$3/$(date -u +%Y%m%dT%H%M%S)
[ -e "$manifest" ] || exit 0
umask 077
# A full disk must not hold up a restore.
durable_mkdir "$copy" && cp -a /var/log/pods/kube-system_"${file%.yaml}"-* "$copy/" && sync_tree "$copy"
durable_move "$manifest" "$stopped"
