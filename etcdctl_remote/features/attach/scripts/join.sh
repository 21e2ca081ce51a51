#!/bin/sh
# Run a new member's first start beside its old data, and stop it once it has the cluster's data.
# Arguments: $1 the data directory, $2 etcd's `USER[:GROUP]...`, $3 the seconds that may pass without progress; then etcd
# and its flags.
# Writes: `etcdctl-remote.restored` in the data directory, which is made if it is missing.

. lib/as_owner.sh
. lib/as_user.sh
. lib/directory.sh
. lib/hand_over.sh

data=$1
find_account "$2"
shift 2
[ -d "$data" ] || directory "$data" 700 "$account:$(id -g -- "$account")" || exit 1
hand_over "$data" || exit 1
set -- sh -c "$(cat attach/join.owner.sh)" sh "$data" "$@"
if [ "$(id -u)" != 0 ] || [ "$(id -u -- "$account")" = 0 ]; then
  as_owner "$data" "$@"
  exit
fi
# etcd's user keeps its groups, because its key may be readable only through one of them.
as_owner / setpriv --reuid="$account" --regid="$(id -g -- "$account")" --groups="$groups" --no-new-privs -- "$@"
