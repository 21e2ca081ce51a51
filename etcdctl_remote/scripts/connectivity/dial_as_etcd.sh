#!/bin/sh
# Open a TCP connection as a member would: as its user, and by its names. Exit with 0 if that works.
# Arguments: $1 etcd's `USER[:GROUP]...`; $2 its process id, or 0; $3 a name or an address; $4 the port; $5 the seconds.
# Writes: nothing.

. lib/as_process.sh
. lib/etcd_view.sh

as_etcd() {
  if [ -d "/proc/$pid" ] && [ "$(id -u)" = 0 ]; then
    as_process "$pid" "$@"
  else
    as_user "$user" "$@"
  fi
}

exec 2>/dev/null
user=$1
pid=$2
for address in $(addresses_of "$3" | head -n 2); do
  # shellcheck disable=SC2016 # for bash
  ! as_etcd timeout "$5" bash -c 'exec 3<>"/dev/tcp/$1/$2"' bash "$address" "$4" || exit 0
done
exit 1
