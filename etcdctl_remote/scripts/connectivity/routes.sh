#!/bin/sh
# Print where names lead on this host, and from which address it connects there.
# Arguments: the names and addresses.
# Writes: nothing.

. lib/section.sh

addresses_of() {
  case $1 in
    *:*) echo "$1" ;;
    *[!0-9.]*) timeout 3 getent ahosts -- "$1" | sed 's/ .*//' | uniq ;;
    *) echo "$1" ;;
  esac
}

# One line for each address: the name, the address, and the source. That is `none` without a route.
describe_routes() {
  for address in $(addresses_of "$1"); do
    source=$(ip -o route get "$address" 2>&1 | sed -n 's/.* src \([^ ]*\).*/\1/p; s/^RTNETLINK.*/none/p')
    echo "$1 $address $source"
  done
}

section routes
# All at once: a name server that is down takes seconds for each.
for name; do
  describe_routes "$name" &
done | cat
section hosts
for name; do
  grep -niwF -e "$name" /etc/hosts 2>/dev/null
done
exit 0
