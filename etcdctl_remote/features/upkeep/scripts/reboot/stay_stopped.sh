#!/bin/sh
# Cancel the start that `reboot/stop.sh` has arranged.
# Arguments: none.
# Writes: stops that transient unit.

exec systemctl stop 'etcdctl-remote-start-*.service'
