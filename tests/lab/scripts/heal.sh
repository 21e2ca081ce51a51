#!/bin/sh
# Remove all of the lab's firewall rules, such as those of `cut.sh`.
# shellcheck disable=SC2086 # `$rule` is many words

for t in iptables ip6tables; do
    $t-save | grep -e '--comment lab-cut' | sed 's/^-A/-D/' | while read -r rule; do
        $t -w $rule
    done
done
