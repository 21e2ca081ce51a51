#!/bin/sh
# Run etcdutl's check of the v2 store as etcd's user, who does not get our lock.
# Arguments: $1 the user; then etcdutl and its arguments.
# Writes: nothing of its own; etcdutl opens the member's data.

user=$1
shift
(exec runuser -u "$user" -- "$@" 9>&-)
