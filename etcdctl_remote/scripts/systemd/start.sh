#!/bin/sh
# Start a unit without waiting for it.
# Arguments: $1 the unit, $2 `reload` if systemd must first read its edited files.
# Writes: starts the unit.
#
# While systemd waits to retry a crashed unit, it only queues a start, for up to RestartSec. It takes a restart at
# once (src/core/service.c, `service_start`), and there is no process to lose then. A unit that has started a container
# and exited still counts as active, so it needs a restart too. So does an edited unit that is not ready:
# systemd is just retrying it with its former settings.

[ -z "${2-}" ] || systemctl daemon-reload || exit
verb=start
case $(systemctl show -p SubState --value "$1")/${2-} in
  auto-restart/* | exited/* | start/reload) verb=restart ;;
esac
exec systemctl $verb --no-block "$1"
