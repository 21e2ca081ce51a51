#!/bin/sh
# Drop all packets from and to the addresses that are the arguments.
# shellcheck disable=SC2086 # `$chain` is two words

for tables in iptables ip6tables; do
    command -v $tables >/dev/null || exit 1
done
for there in "$@"; do
    case $there in *:*) t=ip6tables;; *) t=iptables;; esac
    for chain in "INPUT -s" "OUTPUT -d"; do
        $t -w -C $chain "$there" -m comment --comment lab-cut -j DROP 2>/dev/null ||
            $t -w -I $chain "$there" -m comment --comment lab-cut -j DROP || exit 1
    done
done
