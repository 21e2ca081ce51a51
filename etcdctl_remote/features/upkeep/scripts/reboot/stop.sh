#!/bin/sh
# Stop etcd until this run ends. Then it starts again by itself, however the run has ended.
# Arguments: $1 the cluster's lock.
# Writes: starts a transient unit; stops etcd.
#
# That unit waits for the lock, then for the commands under way (`lock/under.sh`). A reboot ends it.

systemd-run --quiet --collect --unit="etcdctl-remote-start-$$" --description='Start etcd when etcdctl-remote has ended' \
  /bin/sh -c "flock $1 true && flock ${1%.lock}.busy systemctl start --no-block etcd.service" || exit
exec systemctl stop etcd.service
