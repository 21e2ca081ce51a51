#!/bin/sh
# Transfer leadership away from this member, if it is the leader.
# Arguments: $1 the id of the new leader; then etcdctl with its endpoint and certificates.
# Writes: moves the leadership.
#
# Exit 68: the member has no leader. Exit 69: it is still the leader. It is a success if leadership has moved by
# itself since the plan. The transfer is tried twice, since etcd gives up after 5 s on a member that hangs for a
# moment. A member that no longer runs (status 3, systemctl(1)) is not the leader.

. lib/login.sh

leads() {
  for _ in 1 2 3 4 5 6 7 8 9 10; do
    status=$("$@" endpoint status -w json) || {
      systemctl -q is-active etcd
      [ $? = 3 ] && return 1
      exit 1
    }
    leader=$(printf '%s' "$status" | sed -n 's/.*"leader":\([0-9]*\).*/\1/p')
    member=$(printf '%s' "$status" | sed -n 's/.*"member_id":\([0-9]*\).*/\1/p')
    case $leader in
      '' | 0) sleep 0.3 ;;
      *)
        [ "$leader" = "$member" ]
        return
        ;;
    esac
  done
  echo "the member has no leader: it cannot reach the others, or an election is in progress" >&2
  exit 68
}

log_in "$@"
successor=$1
shift
for _ in 1 2; do
  leads "$@" || exit 0
  said=$("$@" move-leader "$successor" 2>&1 >/dev/null) && exit 0
done
leads "$@" || exit 0
printf '%s\n' "$said" >&2
exit 69
