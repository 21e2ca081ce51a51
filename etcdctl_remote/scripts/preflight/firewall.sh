#!/bin/sh
# Print the active firewall services. Print the rules of iptables, and the chains of nftables, that may drop or reject packets.
# Arguments: none.
# Writes: nothing.

. lib/firewalls.sh

print_firewalls | sed 's/^/service /'
for tables in iptables ip6tables; do
  $tables-save 2>/dev/null | sed -n '/^[*]filter/,/^COMMIT/p' | grep -E '^(:|-A )(INPUT|OUTPUT) ' | head -n 300 |
    sed "s/^/$tables /"
done
nft list ruleset 2>/dev/null | awk '
  /^table / { table = $2 " " $3 }
  /^[ \t]+chain / {
    chain = $2
    hook = ""
  }
  /type filter hook (input|output)/ { hook = toupper($4) }
  hook && /policy drop|[ \t](drop|reject|jump|goto)/ && !seen[table, chain]++ { print "nft", table, chain, hook }'
exit 0
