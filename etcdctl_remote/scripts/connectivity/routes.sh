#!/bin/sh
# Print where names lead for a member, and from which address its host connects there.
# Arguments: $1 etcd's `USER[:GROUP]...`; $2 its process id, or 0; then the names and addresses.
# Writes: nothing.

. lib/etcd_view.sh
. lib/section.sh

# One line for each address: the name, the address, and the source. That is `none` without a route.
describe_routes() {
  for address in $(addresses_of "$1"); do
    source=$(ip -o route get "$address" 2>&1 | sed -n 's/.* src \([^ ]*\).*/\1/p; s/^RTNETLINK.*/none/p')
    echo "$1 $address $source"
  done
}

user=$1
pid=$2
shift 2
section routes
# All at once: a name server that is down takes seconds for each.
for name; do
  describe_routes "$name" &
done | cat
section hosts
for name; do
  find_in_hosts "$name"
done
exit 0
