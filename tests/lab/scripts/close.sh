#!/bin/sh
# Drop all TCP packets from and to the port $1.

for t in iptables ip6tables; do
    for way in INPUT OUTPUT; do
        for end in --dport --sport; do
            $t -w -I $way -p tcp $end "$1" -m comment --comment lab-cut -j DROP || exit 1
        done
    done
done
