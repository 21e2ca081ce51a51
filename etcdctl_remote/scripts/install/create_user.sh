#!/bin/sh
# Create etcd's system user and group, unless they exist.
# Arguments: $1 their name, $2 the home directory.
# Writes: the user and the group.

. lib/durable.sh

getent group "$1" >/dev/null || groupadd --system -- "$1"
id -u "$1" >/dev/null 2>&1 || useradd --system --no-create-home --home-dir "$2" \
  --gid "$1" --shell "$(command -v nologin || echo /bin/false)" --comment "etcd" -- "$1" || exit
# Both sync their new files, but not the renames.
sync_paths /etc
